//! Fetches a tree into a folder. A file gets its name only after all bytes of the tree were checked.
//!
//! Until then the files lie in a hidden folder. A second run hashes what it finds there, and fetches the rest.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use futures::{StreamExt, TryStreamExt, stream};

use crate::entry::{Content, Entry};
use crate::error::{Error, shown};
use crate::manifest::{Manifest, read_pack};
use crate::pack::{PACK_BYTES_MAX, Pack, Progress, ReadPacks, Report, blocking, packs_at_a_time};
use crate::unpack::{Modes, make_folder, staged, unpack};

/// Requests in flight on a small machine.
const PARALLEL: usize = 8;
/// The file with the hashes of the parts of objects that have arrived. A bucket's listing has none.
const HASHES: &str = "hashes";

/// The bytes of one request, and their places.
struct Piece {
    origin: Origin,
    spans: Vec<Span>,
}

#[derive(Clone, Copy)]
enum Origin {
    Pack(Pack),
    /// A part of an object, and the offset of its hash in `HASHES`.
    Object {
        hash_at: u64,
    },
}

/// A range of the file with this number in the manifest.
#[derive(Clone, Copy)]
struct Span {
    file: usize,
    offset: u64,
    bytes: usize,
}

/// Fetches a tree into a user's folder, which is created if necessary. Other files in it stay. The umask limits the modes.
pub async fn download(
    source: &dyn ReadPacks,
    manifest: Manifest,
    folder: &Path,
    report: Report<'_>,
) -> Result<(), Error> {
    download_with(source, manifest, folder, Modes::Masked, report).await
}

/// Like [`download`], but keeps the stored modes. It is for files that go on to a pod.
pub async fn download_exactly(
    source: &dyn ReadPacks,
    manifest: Manifest,
    folder: &Path,
    report: Report<'_>,
) -> Result<(), Error> {
    download_with(source, manifest, folder, Modes::Stored, report).await
}

async fn download_with(
    source: &dyn ReadPacks,
    manifest: Manifest,
    folder: &Path,
    modes: Modes,
    report: Report<'_>,
) -> Result<(), Error> {
    let partial = Arc::<Path>::from(partial_folder(&manifest, folder));
    let folder = folder.to_owned();
    fs::create_dir_all(&folder).and_then(|()| make_folder(&partial)).map_err(Error::at(&folder))?;
    let mut progress = Progress { total_bytes: manifest.bytes(), ..Progress::default() };
    report(progress);
    {
        let pieces = stream::iter(pack_pieces(&manifest)).chain(stream::iter(object_pieces(&manifest)));
        let fetches = pieces.map(|piece| fetch(source, &manifest, Arc::clone(&partial), piece));
        let mut fetches = fetches.buffer_unordered(packs_at_a_time(PARALLEL)).boxed();
        while let Some((done, moved)) = fetches.try_next().await? {
            progress.done_bytes += done;
            progress.moved_bytes += moved;
            report(progress);
        }
    }
    blocking(move || unpack(manifest.entries, &partial, &folder, modes)).await
}

/// Returns the hidden folder in which a tree's files lie until all have arrived.
pub(crate) fn partial_folder(manifest: &Manifest, folder: &Path) -> PathBuf {
    folder.join(manifest.root.to_string().replace("sha256:", ".muster-partial-"))
}

/// Reads one small file of a tree, or returns `None` if there is no such file.
pub async fn read_file(
    source: &dyn ReadPacks,
    manifest: &Manifest,
    name: &Path,
    bytes_max: u64,
) -> Result<Option<Vec<u8>>, Error> {
    let Ok(number) = manifest.entries.binary_search_by(|entry| entry.name.as_path().cmp(name)) else {
        return Ok(None);
    };
    let Content::File { bytes } = manifest.entries[number].content else { return Ok(None) };
    if bytes > bytes_max {
        return Err(Error::TooLarge(format!("{} has more than {bytes_max} bytes", shown(name))));
    }
    let mut content = Vec::new();
    read_files(source, manifest, |entry| entry.name == name, |_, bytes| content.extend_from_slice(bytes))
        .await?;
    Ok(Some(content))
}

/// Passes the bytes of some files to `take`, one file after the other and one pack at a time.
pub async fn read_files(
    source: &dyn ReadPacks,
    manifest: &Manifest,
    is_wanted: impl Fn(&Entry) -> bool,
    mut take: impl FnMut(&Entry, &[u8]),
) -> Result<(), Error> {
    for Piece { origin, spans } in pack_pieces(manifest) {
        let Origin::Pack(pack) = origin else { continue };
        if !spans.iter().any(|span| is_wanted(&manifest.entries[span.file])) {
            continue;
        }
        let mut packed = read_pack(source, pack).await?;
        for span in spans {
            let bytes = packed.split_to(span.bytes);
            let entry = &manifest.entries[span.file];
            if is_wanted(entry) {
                take(entry, &bytes);
            }
        }
    }
    Ok(())
}

/// Maps each pack to the files that it has bytes of. The manifest was checked to have as many bytes in both.
fn pack_pieces(manifest: &Manifest) -> Vec<Piece> {
    let (mut file, mut offset) = (0, 0);
    let mut pieces = Vec::new();
    for pack in &manifest.packs {
        let mut spans = Vec::new();
        let mut left = u64::from(pack.bytes);
        while left > 0 {
            let size = if let Content::File { bytes } = manifest.entries[file].content { bytes } else { 0 };
            let taken = left.min(size - offset);
            if taken == 0 {
                (file, offset) = (file + 1, 0);
                continue;
            }
            spans.push(Span { file, offset, bytes: taken as usize });
            offset += taken;
            left -= taken;
        }
        pieces.push(Piece { origin: Origin::Pack(*pack), spans });
    }
    pieces
}

/// Cuts objects into requests as they are needed, because a listing may claim any size.
fn object_pieces(manifest: &Manifest) -> Box<dyn Iterator<Item = Piece> + Send> {
    let mut objects = Vec::new();
    for (file, entry) in manifest.entries.iter().enumerate() {
        if let Content::Object { bytes, .. } = entry.content {
            objects.push((file, bytes));
        }
    }
    let spans = objects.into_iter().flat_map(|(file, size)| {
        let span = move |offset: u64| Span {
            file,
            offset,
            bytes: (size - offset).min(PACK_BYTES_MAX as u64) as usize,
        };
        (0..size).step_by(PACK_BYTES_MAX).map(span)
    });
    let piece = |(number, span): (usize, Span)| Piece {
        origin: Origin::Object { hash_at: number as u64 * 32 },
        spans: vec![span],
    };
    Box::new(spans.enumerate().map(piece))
}

/// Brings one piece to its files. Returns its size, and the bytes that had to be fetched.
async fn fetch(
    source: &dyn ReadPacks,
    manifest: &Manifest,
    partial: Arc<Path>,
    piece: Piece,
) -> Result<(u64, u64), Error> {
    let size = piece.spans.iter().map(|span| span.bytes).sum::<usize>() as u64;
    let folder = Arc::clone(&partial);
    let (is_there, piece) = blocking(move || (is_staged(&folder, &piece).unwrap_or(false), piece)).await;
    if is_there {
        return Ok((size, 0));
    }
    let Span { file, offset, .. } = piece.spans[0];
    let entry = &manifest.entries[file];
    let bytes = match (piece.origin, &entry.content) {
        (Origin::Pack(pack), _) => read_pack(source, pack).await?,
        (_, Content::Object { etag, .. }) => {
            source.read_object(&entry.name, etag, offset..offset + size).await?
        }
        _ => unreachable!("only objects have pieces without a pack"),
    };
    if bytes.len() as u64 != size {
        return Err(Error::ObjectChanged(entry.name.clone()));
    }
    blocking(move || stage(&partial, &piece, &bytes)).await.map_err(Error::at(&entry.name))?;
    Ok((size, size))
}

fn is_staged(partial: &Path, piece: &Piece) -> io::Result<bool> {
    let mut bytes = Vec::new();
    for span in &piece.spans {
        let file = File::open(staged(partial, span.file))?;
        if file.metadata()?.len() < span.offset + span.bytes as u64 {
            return Ok(false);
        }
        let start = bytes.len();
        bytes.resize(start + span.bytes, 0);
        file.read_exact_at(&mut bytes[start..], span.offset)?;
    }
    let mut expected = [0; 32];
    match piece.origin {
        Origin::Pack(pack) => expected = pack.digest.0,
        Origin::Object { hash_at } => {
            File::open(partial.join(HASHES))?.read_exact_at(&mut expected, hash_at)?
        }
    }
    Ok(Pack::of(&bytes).digest.0 == expected)
}

fn stage(partial: &Path, piece: &Piece, bytes: &[u8]) -> io::Result<()> {
    let open = |path: &Path| File::options().write(true).create(true).truncate(false).open(path);
    let mut rest = bytes;
    for span in &piece.spans {
        let (own, later) = rest.split_at(span.bytes);
        open(&staged(partial, span.file))?.write_all_at(own, span.offset)?;
        rest = later;
    }
    match piece.origin {
        Origin::Pack(_) => Ok(()),
        Origin::Object { hash_at } => {
            open(&partial.join(HASHES))?.write_all_at(&Pack::of(bytes).digest.0, hash_at)
        }
    }
}
