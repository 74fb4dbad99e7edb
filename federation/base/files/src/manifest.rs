//! Reads and writes the description of a tree. It is stored in packs too, so an edit changes little of it.
//!
//! ```text
//!  root      "muster-tree 1\n", the number of packs of the table, then the records of table and list
//!  table     one record for each pack of the files' bytes, in order
//!  list      the entries, sorted by name, as protobuf messages with their lengths
//!  record    SHA-256 and size: 32 + 4 bytes. Numbers are big-endian.
//! ```

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use muster_model::{ContentDigest, mutant};

use crate::cut::{Cutter, Sizes};
use crate::entry::{self, Content, ENTRIES_MAX, Entry};
use crate::error::{Error, shown};
use crate::pack::{PACK_BYTES_MAX, Pack, ReadPacks, WritePacks, blocking, read_verified};

const HEAD: &[u8] = b"muster-tree 1\n";
const RECORD_BYTES: usize = 36;
/// Enough for more than 3 TiB of small files, or 14 TiB of large ones.
const TABLE_BYTES_MAX: u64 = 64 << 20;
pub(crate) const LIST_BYTES_MAX: u64 = 256 << 20;
/// The packs in one write.
pub(crate) const BATCH_PACKS: usize = 32;

/// The checked description of a tree.
#[derive(Debug)]
pub struct Manifest {
    pub(crate) root: ContentDigest,
    pub(crate) entries: Vec<Entry>,
    /// The bytes of all files, one after the other.
    pub(crate) packs: Vec<Pack>,
}

/// An object in the listing of a team's bucket.
#[derive(Clone, Debug)]
pub struct BucketObject {
    /// Relative to the listed prefix. That of a folder's marker ends with a slash.
    pub name: String,
    pub bytes: u64,
    pub etag: String,
    /// The time of the last change, since 1970.
    pub seconds: i64,
}

impl BucketObject {
    /// Whether this only marks a folder.
    pub fn is_folder(&self) -> bool {
        self.name.ends_with('/')
    }
}

struct Root {
    own: Pack,
    table: Vec<Pack>,
    list: Vec<Pack>,
}

impl Manifest {
    /// Reads the manifest of the tree with this root.
    pub async fn read(source: &dyn ReadPacks, root: ContentDigest) -> Result<Manifest, Error> {
        let parts = read_root(source, root).await?;
        let packs = decode_records(&read_all(source, parts.table, TABLE_BYTES_MAX).await?)?;
        let list = read_all(source, parts.list, LIST_BYTES_MAX).await?;
        let entries = blocking(move || entry::decode(&list)).await?;
        let files = entries.iter().filter(|entry| matches!(entry.content, Content::File { .. }));
        if files.map(Entry::bytes).sum::<u64>() != size(&packs) {
            return Err(Error::Malformed("its files and its packs differ in size".to_owned()));
        }
        Ok(Manifest { root, entries, packs })
    }

    /// The digest that covers the whole tree.
    pub fn root(&self) -> ContentDigest {
        self.root
    }

    /// The entries, sorted by name.
    pub fn entries(&self) -> &[Entry] {
        &self.entries
    }

    /// The size of all files.
    pub fn bytes(&self) -> u64 {
        self.entries.iter().map(Entry::bytes).sum()
    }
}

/// Returns all packs that a tree needs, with repetitions and with its root. Their sizes add up to the tree's charge.
pub async fn packs_of(source: &dyn ReadPacks, root: ContentDigest) -> Result<Vec<Pack>, Error> {
    let Root { own, table, list } = read_root(source, root).await?;
    let content = decode_records(&read_all(source, table.clone(), TABLE_BYTES_MAX).await?)?;
    Ok([vec![own], table, list, content].concat())
}

/// Stores the listing of a bucket as a tree, and returns its root.
pub async fn store_listing(
    target: &dyn WritePacks,
    objects: Vec<BucketObject>,
) -> Result<ContentDigest, Error> {
    let entries = blocking(move || entries_of(objects, LIST_BYTES_MAX)).await?;
    Ok(write(target, entries, Vec::new()).await?.0)
}

/// Adds the folders that the objects' names imply. One name can imply hundreds, so their limit applies as they are found.
pub(crate) fn entries_of(objects: Vec<BucketObject>, folder_bytes_max: u64) -> Result<Vec<Entry>, Error> {
    let mut folders: BTreeSet<PathBuf> = BTreeSet::new();
    let mut folder_bytes = 0;
    let mut entries = Vec::new();
    for object in objects {
        let is_folder = object.is_folder() && !mutant!(markers_become_files);
        let BucketObject { name, bytes, etag, seconds } = object;
        let name = PathBuf::from(name.trim_end_matches('/'));
        for folder in name.ancestors().skip(usize::from(!is_folder)) {
            if !folders.insert(folder.to_owned()) {
                break;
            }
            folder_bytes += folder.as_os_str().len() as u64;
            if folder_bytes > folder_bytes_max || folders.len() > ENTRIES_MAX {
                return Err(list_too_long());
            }
        }
        if !is_folder {
            let content = Content::Object { bytes, etag };
            entries.push(Entry { name, mode: 0o644, seconds, nanoseconds: 0, content });
        }
    }
    folders.remove(Path::new(""));
    // Some tools mark a folder with an empty object of its name.
    entries.retain(|entry| entry.bytes() > 0 || !folders.contains(&entry.name));
    if let Some(both) = entries.iter().find(|entry| folders.contains(&entry.name)) {
        let name = shown(&both.name);
        return Err(Error::invalid(format!(
            "the object {name} cannot be a file, because {name}/ is a folder of other objects; rename or remove it"
        )));
    }
    let folder = |name| Entry { name, mode: 0o755, seconds: 0, nanoseconds: 0, content: Content::Folder };
    entries.extend(folders.into_iter().map(folder));
    entries.sort_by(|one, other| one.name.cmp(&other.name));
    Ok(entries)
}

pub(crate) fn list_too_long() -> Error {
    Error::TooLarge("the list of files is too long; split the folder".to_owned())
}

/// Stores a manifest, and returns its root and the bytes that were sent.
pub(crate) async fn write(
    target: &dyn WritePacks,
    entries: Vec<Entry>,
    content: Vec<Pack>,
) -> Result<(ContentDigest, u64), Error> {
    let (root, packs) =
        blocking(move || entry::check(&entries).and_then(|()| encode(&entries, &content))).await?;
    let mut sent = 0;
    for batch in packs.chunks(BATCH_PACKS) {
        sent += target.write(batch).await?;
    }
    Ok((root, sent))
}

/// A root, and the packs of its manifest.
pub(crate) type Encoded = (ContentDigest, Vec<(Pack, Bytes)>);

pub(crate) fn encode(entries: &[Entry], content: &[Pack]) -> Result<Encoded, Error> {
    let mut packs = cut(content.iter().map(record), TABLE_BYTES_MAX)?;
    let mut root = HEAD.to_vec();
    root.extend((packs.len() as u32).to_be_bytes());
    packs.extend(cut(entries.iter().map(Entry::encode), LIST_BYTES_MAX)?);
    root.extend(packs.iter().flat_map(|(pack, _)| record(pack)));
    let own = Pack::of(&root);
    packs.push((own, root.into()));
    Ok((own.digest, packs))
}

fn cut(items: impl Iterator<Item = Vec<u8>>, limit: u64) -> Result<Vec<(Pack, Bytes)>, Error> {
    let mut cutter = Cutter::new(Sizes::LISTS);
    let mut parts: Vec<Bytes> = items.flat_map(|item| cutter.push(&item)).collect();
    parts.extend(cutter.finish());
    if parts.iter().map(|part| part.len() as u64).sum::<u64>() > limit {
        return Err(list_too_long());
    }
    Ok(parts.into_iter().map(|part| (Pack::of(&part), part)).collect())
}

pub(crate) fn record(pack: &Pack) -> Vec<u8> {
    [&pack.digest.0[..], &pack.bytes.to_be_bytes()[..]].concat()
}

pub(crate) fn decode_records(mut records: &[u8]) -> Result<Vec<Pack>, Error> {
    let malformed = || Error::Malformed("the record of a pack is not valid".to_owned());
    let mut packs = Vec::with_capacity(records.len() / RECORD_BYTES);
    while !records.is_empty() {
        let (digest, rest) = records.split_first_chunk::<32>().ok_or_else(malformed)?;
        let (bytes, rest) = rest.split_first_chunk::<4>().ok_or_else(malformed)?;
        let bytes = u32::from_be_bytes(*bytes);
        if bytes == 0 || bytes as usize > PACK_BYTES_MAX {
            return Err(malformed());
        }
        packs.push(Pack { digest: ContentDigest(*digest), bytes });
        records = rest;
    }
    Ok(packs)
}

async fn read_root(source: &dyn ReadPacks, digest: ContentDigest) -> Result<Root, Error> {
    let malformed = || Error::Malformed("this version does not know its format; upgrade Muster".to_owned());
    let root = read_verified(source, digest).await?;
    let body = root.strip_prefix(HEAD).and_then(|body| body.split_first_chunk::<4>());
    let (count, records) = body.ok_or_else(malformed)?;
    let packs = decode_records(records)?;
    let (table, list) = packs.split_at_checked(u32::from_be_bytes(*count) as usize).ok_or_else(malformed)?;
    Ok(Root { own: Pack { digest, bytes: root.len() as u32 }, table: table.to_vec(), list: list.to_vec() })
}

async fn read_all(source: &dyn ReadPacks, packs: Vec<Pack>, limit: u64) -> Result<Vec<u8>, Error> {
    if size(&packs) > limit {
        return Err(Error::Malformed("it is too long".to_owned()));
    }
    let mut parts = stream::iter(packs).map(|pack| read_pack(source, pack)).buffered(8).boxed();
    let mut all = Vec::new();
    while let Some(part) = parts.try_next().await? {
        all.extend_from_slice(&part);
    }
    Ok(all)
}

/// Reads a pack, and checks it against its record.
pub(crate) async fn read_pack(source: &dyn ReadPacks, pack: Pack) -> Result<Bytes, Error> {
    let bytes = read_verified(source, pack.digest).await?;
    if bytes.len() == pack.bytes as usize { Ok(bytes) } else { Err(Error::Damaged(pack.digest)) }
}

fn size(packs: &[Pack]) -> u64 {
    packs.iter().map(|pack| u64::from(pack.bytes)).sum()
}
