//! Container images built from local programs; nothing is pulled.

use std::collections::BTreeSet;
use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use crate::local::muster_exe;

/// Debian's static busybox.
pub const BUSYBOX: &str = "/bin/busybox";
/// The image that holds a pod's namespaces.
pub const PAUSE: &str = "docker.io/local/pause:1";
/// The image of Pods whose program is not root.
pub const USER: &str = "docker.io/local/user:1";
/// The image with `muster`, for the sidecars of fenced Pods.
pub const MUSTER: &str = "docker.io/local/muster:1";
/// Commands that are links to the program.
const COMMANDS: [&str; 35] = [
    "sh", "sleep", "echo", "cat", "ls", "kill", "date", "env", "touch", "wc", "head", "tail", "printf",
    "true", "stty", "tar", "grep", "nc", "stat", "dd", "find", "readlink", "mkdir", "chmod", "mv", "rm",
    "rmdir", "ln", "od", "tr", "uname", "cp", "id", "mkfifo", "test",
];
/// Block size of a tar archive.
const BLOCK: usize = 512;

/// Writes the images as archives that containerd imports.
pub fn write(folder: &Path) -> io::Result<[PathBuf; 4]> {
    let layer = layer()?;
    let busybox = folder.join("busybox.tar");
    fs::write(&busybox, image("local/busybox:1", &layer, &json!({"Env": ["PATH=/bin"]})))?;
    let user = folder.join("user.tar");
    fs::write(&user, image("local/user:1", &layer, &json!({"Env": ["PATH=/bin"], "User": "1000"})))?;
    let pause = folder.join("pause.tar");
    let sleeps = json!({"Entrypoint": ["/bin/sleep", "2147483647"]});
    fs::write(&pause, image("local/pause:1", &layer, &sleeps))?;
    let muster = folder.join("muster.tar");
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("../packaging/image");
    run(Command::new(script).arg(muster_exe()).arg(MUSTER).arg(&muster))?;
    Ok([busybox, user, pause, muster])
}

/// Gives a cluster's Node an image with a conda environment at its path on this machine, and returns the image's name.
pub fn import_environment(cluster: &super::Handle, environment: &Path) -> io::Result<String> {
    let tag = format!("local/{}:1", environment.file_name().unwrap_or_default().display());
    let name = format!("docker.io/{tag}");
    let ctr = || {
        let mut command = Command::new("ctr");
        command.arg("-a").arg(cluster.file("containerd.sock")).args(["-n", "k8s.io", "images"]);
        command
    };
    if run(ctr().arg("list"))?.contains(&name) {
        return Ok(name);
    }
    let archive = tempfile::NamedTempFile::new()?;
    fs::write(archive.path(), layer()?)?;
    run(Command::new("tar")
        .arg("-rf")
        .arg(archive.path())
        .args(["--exclude=include", "--exclude=*.a", "--exclude=_src/testing"])
        .arg(environment))?;
    // The environment has all libraries but the C library.
    let named = run(Command::new("ldd").arg(environment.join("lib/libtorch_cpu.so")).args(
        ["bin/python", "bin/uv", "bin/rsync"]
            .map(|file| environment.join(file))
            .iter()
            .filter(|file| file.exists()),
    ))?;
    let libraries: BTreeSet<&str> =
        named.split_whitespace().filter(|word| word.starts_with("/lib")).collect();
    run(Command::new("tar").arg("-rhf").arg(archive.path()).args(libraries))?;
    fs::write(archive.path(), image(&tag, &fs::read(archive.path())?, &json!({"Env": ["PATH=/bin"]})))?;
    run(ctr().arg("import").arg(archive.path()))?;
    Ok(name)
}

fn run(command: &mut Command) -> io::Result<String> {
    let output = command.output()?;
    match output.status.success() {
        true => Ok(String::from_utf8_lossy(&output.stdout).into_owned()),
        false => {
            Err(io::Error::other(format!("{command:?}: {}", String::from_utf8_lossy(&output.stderr).trim())))
        }
    }
}

fn layer() -> io::Result<Vec<u8>> {
    let mut archive = Archive::default();
    for folder in ["bin/", "tmp/", "etc/", "root/"] {
        archive.entry(folder, b'5', "", &[]);
    }
    archive.entry("bin/busybox", b'0', "", &fs::read(BUSYBOX)?);
    for command in COMMANDS {
        archive.entry(&format!("bin/{command}"), b'2', "busybox", &[]);
    }
    Ok(archive.end())
}

/// Builds an image archive in the format of `docker save`.
fn image(tag: &str, layer: &[u8], config: &Value) -> Vec<u8> {
    let diff = format!("sha256:{}", hex::encode(Sha256::digest(layer)));
    let architecture = if cfg!(target_arch = "aarch64") { "arm64" } else { "amd64" };
    let config = json!({
        "architecture": architecture, "os": "linux", "config": config,
        "rootfs": {"type": "layers", "diff_ids": [diff]},
    });
    let config = config.to_string();
    let name = format!("{}.json", hex::encode(Sha256::digest(&config)));
    let manifest = json!([{"Config": name, "RepoTags": [tag], "Layers": ["layer.tar"]}]).to_string();
    let mut archive = Archive::default();
    archive.entry(&name, b'0', "", config.as_bytes());
    archive.entry("layer.tar", b'0', "", layer);
    archive.entry("manifest.json", b'0', "", manifest.as_bytes());
    archive.end()
}

/// A tar archive. Source of the format: POSIX.1-1988, `ustar`.
#[derive(Default)]
struct Archive(Vec<u8>);

impl Archive {
    fn entry(&mut self, name: &str, kind: u8, link: &str, content: &[u8]) {
        let mut header = [0_u8; BLOCK];
        let mut put = |at: usize, bytes: &[u8]| header[at..at + bytes.len()].copy_from_slice(bytes);
        put(0, name.as_bytes());
        put(100, if name == "tmp/" { b"0001777\0" } else { b"0000755\0" });
        put(108, b"0000000\0");
        put(116, b"0000000\0");
        put(124, format!("{:011o}\0", content.len()).as_bytes());
        put(136, b"00000000000\0");
        put(148, b"        ");
        put(156, &[kind]);
        put(157, link.as_bytes());
        put(257, b"ustar\x0000");
        let sum: u32 = header.iter().map(|byte| u32::from(*byte)).sum();
        header[148..156].copy_from_slice(format!("{sum:06o}\0 ").as_bytes());
        self.0.extend(header);
        self.0.extend(content);
        self.0.resize(self.0.len().next_multiple_of(BLOCK), 0);
    }

    fn end(mut self) -> Vec<u8> {
        self.0.write_all(&[0; 2 * BLOCK]).expect("memory takes all");
        self.0
    }
}
