//! Reads the files of a scan once, and stores the packs that the target lacks. A second run therefore resumes the first.

use std::fs::File;
use std::io::{self, Read};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::Path;

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use muster_model::{ContentDigest, mutant};
use nix::fcntl::OFlag;
use tokio::sync::mpsc;

use crate::cut::{Cutter, Sizes};
use crate::entry::Entry;
use crate::error::Error;
use crate::manifest::{self, BATCH_PACKS};
use crate::pack::{PACK_BYTES_MAX, Pack, Progress, Report, WritePacks, blocking, packs_at_a_time};
use crate::scan::{Found, Rules, Scan};

/// Larger files get packs of their own, of the largest size.
const SMALL_BYTES_MAX: u64 = 64 << 20;
/// A batch is sent once it has this size.
const BATCH_BYTES: usize = 4 << 20;
/// Batches in flight on a small machine.
const PARALLEL: usize = 6;

/// Stores a scanned folder, and returns the root of its tree.
pub async fn upload(target: &dyn WritePacks, scan: Scan, report: Report<'_>) -> Result<ContentDigest, Error> {
    let mut progress = Progress { total_bytes: scan.bytes(), ..Progress::default() };
    report(progress);
    let (sender, mut receiver) = mpsc::channel(1);
    let reading = async { Ok::<_, Error>(blocking(move || read_files(scan, sender)).await) };
    let sending = async {
        let batches = stream::poll_fn(move |context| receiver.poll_recv(context));
        let mut sent =
            batches.map(|batch: Vec<Bytes>| send(target, batch)).buffered(packs_at_a_time(PARALLEL)).boxed();
        let mut all = Vec::new();
        while let Some((packs, moved)) = sent.try_next().await? {
            progress.done_bytes += packs.iter().map(|pack| u64::from(pack.bytes)).sum::<u64>();
            progress.moved_bytes += moved;
            report(progress);
            all.extend(packs);
        }
        Ok::<_, Error>(all)
    };
    // A failed send also stops the reader, and is the cause to report.
    let (packs, entries) = futures::future::try_join(sending, reading).await?;
    let (root, moved) = manifest::write(target, entries?, packs).await?;
    report(Progress { moved_bytes: progress.moved_bytes + moved, ..progress });
    Ok(root)
}

async fn send(target: &dyn WritePacks, batch: Vec<Bytes>) -> Result<(Vec<Pack>, u64), Error> {
    let named: Vec<(Pack, Bytes)> =
        blocking(move || batch.into_iter().map(|bytes| (Pack::of(&bytes), bytes)).collect()).await;
    let moved = target.write(&named).await?;
    Ok((named.into_iter().map(|(pack, _)| pack).collect(), moved))
}

/// Cuts files into packs, and hands them on in batches.
struct Reader {
    cutter: Cutter,
    batch: Vec<Bytes>,
    sender: mpsc::Sender<Vec<Bytes>>,
}

fn read_files(scan: Scan, sender: mpsc::Sender<Vec<Bytes>>) -> Result<Vec<Entry>, Error> {
    let small: u64 = scan.entries().map(Entry::bytes).filter(|bytes| *bytes <= SMALL_BYTES_MAX).sum();
    let sizes = if small <= Rules::WORKDIR.bytes_max { Sizes::FINE } else { Sizes::COARSE };
    let mut reader = Reader { cutter: Cutter::new(sizes), batch: Vec::new(), sender };
    for found in scan.found.iter().filter(|found| found.entry.bytes() > 0) {
        let path = found.linked.clone().unwrap_or_else(|| scan.folder.join(&found.entry.name));
        reader.read(&path, found)?;
    }
    reader.end_pack()?;
    reader.flush()?;
    Ok(scan.found.into_iter().map(|found| found.entry).collect())
}

impl Reader {
    fn read(&mut self, path: &Path, found: &Found) -> Result<(), Error> {
        // The name may have become a link or a pipe since the scan.
        let flags = OFlag::O_NOFOLLOW | OFlag::O_NONBLOCK;
        let mut file =
            File::options().read(true).custom_flags(flags.bits()).open(path).map_err(Error::at(path))?;
        check_unchanged(&file, path, found)?;
        let mut left = found.entry.bytes();
        let is_large = left > SMALL_BYTES_MAX;
        if is_large {
            self.end_pack()?;
        }
        while left > 0 {
            let mut part = vec![0; left.min(PACK_BYTES_MAX as u64) as usize];
            file.read_exact(&mut part).map_err(|error| match error.kind() {
                io::ErrorKind::UnexpectedEof => Error::FileChanged(path.to_owned()),
                _ => Error::at(path)(error),
            })?;
            left -= part.len() as u64;
            let packs = if is_large { vec![Bytes::from(part)] } else { self.cutter.push(&part) };
            self.add(packs)?;
        }
        check_unchanged(&file, path, found)
    }

    fn end_pack(&mut self) -> Result<(), Error> {
        let packs = self.cutter.finish();
        self.add(packs)
    }

    fn add(&mut self, packs: Vec<Bytes>) -> Result<(), Error> {
        for pack in packs {
            self.batch.push(pack);
            if self.batch.len() == BATCH_PACKS
                || self.batch.iter().map(Bytes::len).sum::<usize>() >= BATCH_BYTES
            {
                self.flush()?;
            }
        }
        Ok(())
    }

    fn flush(&mut self) -> Result<(), Error> {
        if self.batch.is_empty() {
            return Ok(());
        }
        let sent = self.sender.blocking_send(std::mem::take(&mut self.batch));
        sent.map_err(|_| Error::Unavailable("the upload was stopped".to_owned()))
    }
}

fn check_unchanged(file: &File, path: &Path, found: &Found) -> Result<(), Error> {
    let now = file.metadata().map_err(Error::at(path))?;
    let Found { entry, inode, .. } = found;
    let is_same_file = (now.dev(), now.ino()) == *inode && now.len() == entry.bytes();
    let is_same_time = now.mtime() == entry.seconds && now.mtime_nsec() == i64::from(entry.nanoseconds);
    let is_unchanged = is_same_file && is_same_time;
    if is_unchanged || mutant!(changed_files_are_sent) {
        Ok(())
    } else {
        Err(Error::FileChanged(path.to_owned()))
    }
}
