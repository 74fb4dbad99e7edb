//! Serves SFTP with the ordinary programs of a pod's image.

mod open_file;

use std::collections::BTreeMap;
use std::sync::Arc;

use russh_sftp::protocol::{
    Attrs, Data, File, FileAttributes, Handle, Name, OpenFlags, SftpHandle, Status, StatusCode,
};
use russh_sftp::server::{Handler, StatusReply};

use self::open_file::OpenFile;
use super::remote::Remote;
use super::shell::Shell;
use crate::verbs::print::screen::{harmless, warn};

const HANDLES_MAX: usize = 256;
/// The entries in one answer. OpenSSH takes at most 256 KiB.
const NAMES_MAX: usize = 100;

pub struct Sftp {
    remote: Arc<Remote>,
    shell: Shell,
    files: BTreeMap<SftpHandle, OpenFile>,
    /// The entries that were not sent yet.
    folders: BTreeMap<SftpHandle, Vec<File>>,
    handles: u64,
}

pub enum Refusal {
    Code(StatusCode),
    /// The message of a program in the pod.
    Said(String),
}

impl Sftp {
    pub async fn start(remote: Arc<Remote>) -> Result<Sftp, String> {
        let shell = Shell::start(&remote).await?;
        Ok(Sftp { remote, shell, files: BTreeMap::new(), folders: BTreeMap::new(), handles: 0 })
    }

    fn new_handle(&mut self) -> Result<SftpHandle, String> {
        if self.files.len() + self.folders.len() >= HANDLES_MAX {
            return Err(format!("{HANDLES_MAX} files are open; close some"));
        }
        self.handles += 1;
        Ok(self.handles.to_string().into())
    }

    fn file(&mut self, handle: &SftpHandle) -> Result<&mut OpenFile, Refusal> {
        self.files.get_mut(handle).ok_or(Refusal::Code(StatusCode::Failure))
    }

    async fn run(&mut self, id: u32, script: &str, arguments: &[&str]) -> Result<Status, Refusal> {
        self.shell.run(script, arguments).await?;
        Ok(done(id))
    }

    async fn name(&mut self, id: u32, script: &str, path: &str) -> Result<Name, Refusal> {
        let output = self.shell.run(script, &[path]).await?;
        Ok(Name { id, files: vec![File::dummy(output.strip_suffix('\n').unwrap_or(&output))] })
    }
}

impl Handler for Sftp {
    type Error = Refusal;

    fn unimplemented(&self) -> Refusal {
        Refusal::Code(StatusCode::OpUnsupported)
    }

    async fn open(
        &mut self,
        id: u32,
        path: String,
        flags: OpenFlags,
        wanted: FileAttributes,
    ) -> Result<Handle, Refusal> {
        let handle = self.new_handle()?;
        let file = OpenFile::open(Arc::clone(&self.remote), &mut self.shell, path, flags, wanted.permissions)
            .await?;
        self.files.insert(handle.clone(), file);
        Ok(Handle { id, handle })
    }

    async fn close(&mut self, id: u32, handle: SftpHandle) -> Result<Status, Refusal> {
        self.folders.remove(&handle);
        if let Some(file) = self.files.remove(&handle) {
            file.close(&mut self.shell).await?;
        }
        Ok(done(id))
    }

    async fn read(&mut self, id: u32, handle: SftpHandle, offset: u64, length: u32) -> Result<Data, Refusal> {
        let data = self.file(&handle)?.read(offset, length).await?;
        if data.is_empty() { Err(Refusal::Code(StatusCode::Eof)) } else { Ok(Data { id, data }) }
    }

    async fn write(
        &mut self,
        id: u32,
        handle: SftpHandle,
        offset: u64,
        data: Vec<u8>,
    ) -> Result<Status, Refusal> {
        self.file(&handle)?.write(offset, &data).await?;
        Ok(done(id))
    }

    async fn stat(&mut self, id: u32, path: String) -> Result<Attrs, Refusal> {
        Ok(Attrs { id, attrs: self.shell.stat("-L", &path).await? })
    }

    async fn lstat(&mut self, id: u32, path: String) -> Result<Attrs, Refusal> {
        Ok(Attrs { id, attrs: self.shell.stat("", &path).await? })
    }

    async fn fstat(&mut self, id: u32, handle: SftpHandle) -> Result<Attrs, Refusal> {
        let path = self.file(&handle)?.flushed().await?;
        self.stat(id, path).await
    }

    async fn setstat(&mut self, id: u32, path: String, wanted: FileAttributes) -> Result<Status, Refusal> {
        self.shell.change(&path, &wanted).await?;
        Ok(done(id))
    }

    async fn fsetstat(
        &mut self,
        id: u32,
        handle: SftpHandle,
        wanted: FileAttributes,
    ) -> Result<Status, Refusal> {
        let path = self.file(&handle)?.flushed().await?;
        self.setstat(id, path, wanted).await
    }

    async fn opendir(&mut self, id: u32, path: String) -> Result<Handle, Refusal> {
        let handle = self.new_handle()?;
        self.shell.stat("-L", &path).await?;
        self.folders.insert(handle.clone(), self.shell.list(&path).await?);
        Ok(Handle { id, handle })
    }

    async fn readdir(&mut self, id: u32, handle: SftpHandle) -> Result<Name, Refusal> {
        let rest = self
            .folders
            .get_mut(&handle)
            .filter(|rest| !rest.is_empty())
            .ok_or(Refusal::Code(StatusCode::Eof))?;
        Ok(Name { id, files: rest.split_off(rest.len().saturating_sub(NAMES_MAX)) })
    }

    async fn remove(&mut self, id: u32, path: String) -> Result<Status, Refusal> {
        self.run(id, r#"rm -- "$1""#, &[&path]).await
    }

    async fn mkdir(&mut self, id: u32, path: String, wanted: FileAttributes) -> Result<Status, Refusal> {
        let mask = !wanted.permissions.unwrap_or(0o777) & 0o777 | 0o022;
        self.run(id, &format!(r#"umask {mask:o}; mkdir -- "$1""#), &[&path]).await
    }

    async fn rmdir(&mut self, id: u32, path: String) -> Result<Status, Refusal> {
        self.run(id, r#"rmdir -- "$1""#, &[&path]).await
    }

    /// Like rename(2), it replaces a file. Editors save that way.
    async fn rename(&mut self, id: u32, from: String, to: String) -> Result<Status, Refusal> {
        self.run(
            id,
            r#"if [ -d "$2" ]; then echo File exists; exit 1; fi; mv -f -- "$1" "$2""#,
            &[&from, &to],
        )
        .await
    }

    /// OpenSSH sends the target first, against the draft, and other clients follow it.
    async fn symlink(&mut self, id: u32, target: String, link: String) -> Result<Status, Refusal> {
        self.run(id, r#"ln -s -- "$1" "$2""#, &[&target, &link]).await
    }

    async fn readlink(&mut self, id: u32, path: String) -> Result<Name, Refusal> {
        self.name(id, r#"readlink -- "$1""#, &path).await
    }

    async fn realpath(&mut self, id: u32, path: String) -> Result<Name, Refusal> {
        self.name(id, r#"readlink -f -- "${1:-.}" || stat -- "$1""#, &path).await
    }
}

fn done(id: u32) -> Status {
    Status { id, status_code: StatusCode::Ok, error_message: String::new(), language_tag: String::new() }
}

impl From<String> for Refusal {
    fn from(message: String) -> Refusal {
        Refusal::Said(message)
    }
}

impl From<Refusal> for StatusReply {
    fn from(refusal: Refusal) -> StatusReply {
        let message = match refusal {
            Refusal::Code(code) => return code.into(),
            Refusal::Said(message) => message,
        };
        if ["No such file", "nonexistent"].iter().any(|words| message.contains(words)) {
            return StatusCode::NoSuchFile.with_message(message);
        }
        if message.contains("Permission denied") {
            return StatusCode::PermissionDenied.with_message(message);
        }
        // OpenSSH shows only "Failure". It also tries to make folders that exist.
        if !message.contains("File exists") && is_new(&message) {
            warn(&format!("muster: {}", harmless(&message)));
        }
        StatusCode::Failure.with_message(message)
    }
}

/// All writes that are under way fail for the same reason.
fn is_new(message: &str) -> bool {
    static LAST: parking_lot::Mutex<String> = parking_lot::Mutex::new(String::new());
    std::mem::replace(&mut *LAST.lock(), message.to_owned()) != message
}
