//! `cargo xtask dist`: a tar archive and a Debian package of the same files, and a wheel, for this machine's architecture.
//!
//! The executable generates its own completions and man pages; the other files come from `packaging`.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode, Stdio};

use anyhow::{Context, ensure};

use crate::tools::MATURIN;
use crate::workspace::Workspace;

/// Cargo's profile for the executable that is shipped.
const PROFILE: &str = "dist";
/// Files of the checkout, and their places below the installation prefix.
const FILES: [(&str, &str); 6] = [
    ("packaging/apparmor/muster", "share/muster/apparmor/muster"),
    ("packaging/systemd/muster-agent.service", "lib/systemd/system/muster-agent.service"),
    ("packaging/systemd/muster-controller.service", "lib/systemd/system/muster-controller.service"),
    ("packaging/systemd/muster.conf", "lib/sysusers.d/muster.conf"),
    ("docs/operate/packages.md", "share/doc/muster/packages.md"),
    ("LICENSE", "share/doc/muster/copyright"),
];
const COMPLETIONS: [(&str, &str); 3] = [
    ("bash", "share/bash-completion/completions/muster"),
    ("fish", "share/fish/vendor_completions.d/muster.fish"),
    ("zsh", "share/zsh/site-functions/_muster"),
];

/// Flags of `cargo xtask dist`.
#[derive(clap::Args)]
pub struct Options {
    /// Package this executable instead of building one; this makes no wheel
    #[arg(long, value_name = "FILE")]
    executable: Option<PathBuf>,
    /// Cargo's profile for the build
    #[arg(long, default_value = PROFILE, conflicts_with = "executable")]
    profile: String,
    /// Folder for the packages [default: packages in cargo's target folder]
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
}

/// Builds the packages and prints their paths.
pub fn run(workspace: &Workspace, options: Options) -> anyhow::Result<ExitCode> {
    let out = std::path::absolute(match options.out {
        Some(out) => out,
        None => workspace.target()?.join("packages"),
    })?;
    let executable = match options.executable {
        Some(given) => std::path::absolute(given)?,
        None => build_with_wheel(workspace, &options.profile, &out)?,
    };
    let banner = output(Command::new(&executable).arg("--version"))?;
    let version = banner.strip_prefix("muster ").and_then(|rest| rest.split_whitespace().next());
    let version = version.context("--executable: not a build of muster")?;
    ensure!(
        !banner.contains("client only"),
        "--executable: this build has no hub and no agent; name a full one"
    );
    let staging =
        Staging { workspace, version, folder: out.join(format!(".staging-{}", std::process::id())) };
    staging.install(&executable)?;
    println!("{}", staging.tar(&out)?.display());
    let deb = staging.deb(&out).context("the Debian package, which needs dpkg-dev")?;
    println!("{}", deb.display());
    Ok(ExitCode::SUCCESS)
}

/// Builds the executable that is shipped. It needs only glibc 2.28.
pub fn build(workspace: &Workspace) -> anyhow::Result<PathBuf> {
    let executable = output(&mut portable_build(workspace, PROFILE)?)?;
    Ok(executable.trim_end().into())
}

/// Builds the executable through maturin, which cannot package a finished one. maturin reports the wheel's path.
///
/// The executable is copied beside the packages, where the next build does not replace it.
fn build_with_wheel(workspace: &Workspace, profile: &str, out: &Path) -> anyhow::Result<PathBuf> {
    let mut build = portable_build(workspace, profile)?;
    build.arg(out).env("MATURIN", MATURIN.path()?);
    let built = output(&mut build)?;
    let copy = out.join("muster");
    fs::copy(built.trim_end(), &copy).with_context(|| format!("--out: cannot write {}", copy.display()))?;
    Ok(copy)
}

fn portable_build(workspace: &Workspace, profile: &str) -> anyhow::Result<Command> {
    let mut build = Command::new(workspace.root().join("packaging/portable-build"));
    build.arg(profile).arg(workspace.target()?).current_dir(workspace.root());
    Ok(build)
}

/// A temporary folder in the layout that dpkg's tools expect, with the installed files in `debian/tmp/usr`.
struct Staging<'a> {
    workspace: &'a Workspace,
    version: &'a str,
    folder: PathBuf,
}

impl Staging<'_> {
    fn install(&self, executable: &Path) -> anyhow::Result<()> {
        let place = |path: &str| self.path(&format!("debian/tmp/usr/{path}"));
        output(Command::new("strip").arg(executable).arg("-o").arg(place("bin/muster")?))?;
        for (source, path) in FILES {
            fs::copy(self.workspace.root().join(source), place(path)?).context(source)?;
        }
        for (shell, path) in COMPLETIONS {
            fs::write(place(path)?, output(Command::new(executable).args(["completion", shell]))?)?;
        }
        let pages = place("share/man/man1")?;
        output(Command::new(executable).arg("man").arg(&pages))?;
        output(Command::new("gzip").arg("-9nr").arg(&pages))?;
        output(&mut self.tool("chmod -R u=rwX,go=rX debian/tmp")).map(drop)
    }

    fn tar(&self, out: &Path) -> anyhow::Result<PathBuf> {
        let name = format!("muster-{}-{}-linux", self.version, std::env::consts::ARCH);
        let archive = out.join(format!("{name}.tar.gz"));
        let mut tar = self.tool("tar --sort=name --owner=0 --group=0 -C debian/tmp -czf");
        output(tar.arg(&archive).arg(format!("--transform=s/^usr/{name}/")).arg("usr"))?;
        Ok(archive)
    }

    fn deb(&self, out: &Path) -> anyhow::Result<PathBuf> {
        let sources = self.workspace.root().join("packaging/debian");
        for script in ["postinst", "prerm"] {
            fs::copy(sources.join(script), self.path(&format!("debian/tmp/DEBIAN/{script}"))?)?;
        }
        // Debian's zsh searches site-functions only below /usr/local.
        let zsh = self.path("debian/tmp/usr/share/zsh")?;
        fs::rename(zsh.join("site-functions"), zsh.join("vendor-completions"))?;
        output(&mut self.tool("chmod -R 00755 debian/tmp/DEBIAN"))?;
        // dpkg-shlibdeps needs this file, but nothing in it.
        fs::write(self.path("debian/control")?, "")?;
        // Debian's libraries come first, because another compiler's libgcc belongs to no package.
        let debians = format!("-l/lib/{}-linux-gnu", std::env::consts::ARCH);
        let libraries = output(self.tool("dpkg-shlibdeps -O debian/tmp/usr/bin/muster").arg(debians))?;
        let architecture = output(&mut self.tool("dpkg --print-architecture"))?;
        let size = output(&mut self.tool("du -sk --apparent-size debian/tmp/usr"))?;
        let control = fs::read_to_string(sources.join("control"))?
            .replace("@VERSION@", &self.version.replace('-', "~"))
            .replace("@ARCHITECTURE@", architecture.trim())
            .replace("@KIB@", size.split_whitespace().next().unwrap_or_default())
            .replace("@LIBRARIES@", libraries.trim().trim_start_matches("shlibs:Depends="));
        fs::write(self.path("debian/tmp/DEBIAN/control")?, control)?;
        let package = out.join(format!("muster_{}_{}.deb", self.version, architecture.trim()));
        output(self.tool("dpkg-deb --root-owner-group -Zgzip -z6 --build debian/tmp").arg(&package))?;
        Ok(package)
    }

    /// Returns a path in the folder, after creating its parents.
    fn path(&self, relative: &str) -> anyhow::Result<PathBuf> {
        let path = self.folder.join(relative);
        let parent = path.parent().unwrap_or(&self.folder);
        fs::create_dir_all(parent).with_context(|| format!("--out: cannot create {}", parent.display()))?;
        Ok(path)
    }

    /// Returns a command that runs in the folder, from words separated by spaces.
    fn tool(&self, line: &str) -> Command {
        let mut words = line.split(' ');
        let mut command = Command::new(words.next().unwrap_or_default());
        command.args(words).current_dir(&self.folder);
        command
    }
}

impl Drop for Staging<'_> {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.folder);
    }
}

/// Returns the standard output of a command that must succeed. Its errors go to the terminal.
fn output(command: &mut Command) -> anyhow::Result<String> {
    let program = command.get_program().display().to_string();
    let output =
        command.stderr(Stdio::inherit()).output().with_context(|| format!("cannot start {program}"))?;
    ensure!(output.status.success(), "{program} failed ({})", output.status);
    Ok(String::from_utf8(output.stdout)?)
}
