//! Programs of other projects that the checks use. Each is installed once per version, in the user's cache.

use std::ffi::OsString;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, bail};

/// A program, pinned so that a new release changes no verdict.
#[derive(Clone, Copy)]
pub struct Tool {
    /// The name of the executable and of its package.
    pub name: &'static str,
    version: &'static str,
    fallback: Fallback,
}

/// The source of a program on machines without `micromamba`.
#[derive(Clone, Copy)]
enum Fallback {
    Cargo,
    Pip,
    /// The system's own package, in whichever version it has.
    System,
}

/// Runs each test in its own process, with time limits.
pub const NEXTEST: Tool = Tool { name: "cargo-nextest", version: "0.9.132", fallback: Fallback::Cargo };
/// The linter for Python.
pub const RUFF: Tool = Tool { name: "ruff", version: "0.17.9", fallback: Fallback::Pip };
/// The type checker for Python.
pub const MYPY: Tool = Tool { name: "mypy", version: "2.5.0", fallback: Fallback::Pip };
/// The linter for shell scripts.
pub const SHELLCHECK: Tool = Tool { name: "shellcheck", version: "0.11.0", fallback: Fallback::System };
/// Builds the wheel.
pub const MATURIN: Tool = Tool { name: "maturin", version: "1.17.3", fallback: Fallback::Pip };
/// Builds the manual's site.
pub const MDBOOK: Tool = Tool { name: "mdbook", version: "0.5.2", fallback: Fallback::Cargo };

impl Tool {
    /// Returns the program's path, after installing it if necessary.
    pub fn path(self) -> anyhow::Result<PathBuf> {
        let cache = cache_folder();
        fs::create_dir_all(&cache).with_context(|| format!("cannot create {}", cache.display()))?;
        // Stages that run side by side ask for the same program.
        let lock = File::create(cache.join(format!("{}.lock", self.name)))?;
        lock.lock()?;

        let prefix = cache.join(format!("{}-{}", self.name, self.version));
        let program = prefix.join("bin").join(self.name);
        // The mark is written last, so that an interrupted installation is repeated.
        let mark = prefix.join("installed");
        if mark.is_file() {
            return Ok(program);
        }
        eprintln!("installing {} into {}", self.name, prefix.display());
        let package = format!("{}={}", self.name, self.version);
        if install_from_conda_forge(&package, &prefix).is_err() {
            match self.fallback {
                Fallback::Cargo => self.install_with_cargo(&prefix)?,
                Fallback::Pip => self.install_with_pip(&prefix)?,
                Fallback::System if exists(self.name) => return Ok(self.name.into()),
                Fallback::System => {
                    bail!("{0} is missing: install micromamba, or the package {0}", self.name)
                }
            }
        }
        fs::write(mark, "")?;
        Ok(program)
    }

    fn install_with_cargo(self, prefix: &Path) -> anyhow::Result<()> {
        eprintln!("building {}, once; with micromamba it would be downloaded", self.name);
        let mut install = Command::new("cargo");
        install.args(["install", "--locked", "--debug", "--version", self.version, self.name]);
        // The workspace's build folder may be locked by another stage.
        install.arg("--root").arg(prefix).env_remove("CARGO_TARGET_DIR");
        run(&mut install)
    }

    fn install_with_pip(self, prefix: &Path) -> anyhow::Result<()> {
        run(Command::new("python3").args(["-m", "venv", "--clear"]).arg(prefix))?;
        let mut install = Command::new(prefix.join("bin/pip"));
        install.args(["install", "--quiet"]).arg(format!("{}=={}", self.name, self.version));
        run(&mut install)
    }
}

/// Installs a package of conda-forge, such as `jq=1`, and links some of its programs into [`search_path`]. Its other
/// programs, and those of its dependencies, must not hide the system's.
pub fn install_on_path<'a>(package: &str, programs: impl Iterator<Item = &'a str>) -> anyhow::Result<()> {
    let cache = cache_folder();
    let links = cache.join("bin");
    fs::create_dir_all(&links).with_context(|| format!("cannot create {}", links.display()))?;
    // Runs in several clones share the cache.
    let lock = File::create(cache.join("bin.lock"))?;
    lock.lock()?;

    let prefix = cache.join(package.replace('=', "-"));
    let mark = prefix.join("installed");
    if !mark.is_file() {
        install_from_conda_forge(package, &prefix)?;
        fs::write(mark, "")?;
    }
    for program in programs {
        let link = links.join(program);
        let _absent = fs::remove_file(&link);
        std::os::unix::fs::symlink(prefix.join("bin").join(program), link)?;
    }
    Ok(())
}

/// Returns `PATH` with the installed programs in front, because they may stand in for older ones of the system.
pub fn search_path() -> OsString {
    let mut path = cache_folder().join("bin").into_os_string();
    path.push(":");
    path.push(std::env::var_os("PATH").unwrap_or_else(|| "/usr/bin:/bin".into()));
    path
}

/// Returns `${XDG_CACHE_HOME:-$HOME/.cache}/muster/tools`.
pub fn cache_folder() -> PathBuf {
    let given = |name| std::env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
    let base = given("XDG_CACHE_HOME").or_else(|| given("HOME").map(|home| home.join(".cache")));
    base.unwrap_or_else(std::env::temp_dir).join("muster/tools")
}

/// Runs a command that must succeed.
pub fn run(command: &mut Command) -> anyhow::Result<()> {
    let status = command.status().with_context(|| format!("cannot start {command:?}"))?;
    if !status.success() {
        bail!("{command:?} failed ({status})");
    }
    Ok(())
}

fn install_from_conda_forge(package: &str, prefix: &Path) -> anyhow::Result<()> {
    let _absent = fs::remove_dir_all(prefix);
    let mut create = Command::new("micromamba");
    create.args(["create", "--quiet", "--yes", "--override-channels", "--channel", "conda-forge"]);
    create.arg("--prefix").arg(prefix).arg(package);
    run(&mut create)
}

fn exists(program: &str) -> bool {
    Command::new(program).arg("--version").output().is_ok()
}
