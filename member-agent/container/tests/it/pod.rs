//! Runs a real container. Its programs are those of the machine, on read-only mounts.
//!
//! Only a process with one thread can become a container, and only a test's executable can switch a deliberate
//! bug on. This executable therefore starts itself as agent, shim and starter, and does their work before `main`.

use std::fs::{self, File, Permissions};
use std::os::fd::AsRawFd;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio, exit};

use muster_container::{Capabilities, Cgroup, Container, Mount, Program, Source, StartError, UserIds};
use nix::libc;
use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, unshare};
use nix::sys::prctl;
use nix::sys::statvfs::{FsFlags, statvfs};
use nix::unistd::{geteuid, setgid, setgroups, setuid};
use serde::{Deserialize, Serialize};
use serde_json::json;
use tempfile::TempDir;

/// The variable that names the part which this executable plays.
pub const ROLE: &str = "CONTAINER_TEST_ROLE";
/// The descriptor of the pod's folder, which the shim leaks to the starter.
pub const LEAKED: i32 = 100;
const AGENT_USER: u32 = 4321;
const TEAM_USER: u32 = 700_000;
const NONE: Option<&str> = None;

#[used]
#[unsafe(link_section = ".init_array")]
static BEFORE_MAIN: extern "C" fn() = play_role;

pub struct Pod {
    pub container: Container,
    pub program: Program,
    pub cgroup: Option<Cgroup>,
    pub terminal: Option<File>,
    folder: TempDir,
}

#[derive(Serialize, Deserialize)]
struct Order {
    container: Container,
    program: Program,
    cgroup: Option<Cgroup>,
    mutant: Option<String>,
}

/// Whether this machine can run the tests.
pub fn is_available() -> bool {
    let folder = tempfile::tempdir().unwrap();
    let is_root = geteuid().is_root() && muster_container::probe(folder.path()).ok() == Some(UserIds::All);
    if !is_root {
        eprintln!("skipped: containers need root and namespaces");
    }
    is_root
}

impl Pod {
    /// Returns a pod of a root agent, one of an ordinary user's agent, and one with a team's user.
    pub fn of_each_kind() -> Vec<Pod> {
        if !is_available() {
            return Vec::new();
        }
        let mut of_team = Pod::new(UserIds::One);
        of_team.container.team = Some(TEAM_USER);
        vec![Pod::new(UserIds::All), Pod::new(UserIds::One), of_team]
    }

    pub fn of_root() -> Option<Pod> {
        is_available().then(|| Pod::new(UserIds::All))
    }

    pub fn new(user_ids: UserIds) -> Pod {
        let folder = tempfile::tempdir().unwrap();
        fs::create_dir_all(folder.path().join("layers/image/etc")).unwrap();
        let programs = ["/usr", "/bin", "/lib", "/lib64"].into_iter().filter(|path| Path::new(path).exists());
        let mounts =
            programs.map(|path| json!({"source": {"Machine": path}, "target": path, "is_read_only": true}));
        let (capabilities, _) = Capabilities::of(&[], &[], user_ids);
        let container = json!({
            "root": {"folder": folder.path().join("layers"), "layers": ["image"], "modes": [], "is_read_only": false},
            "mounts": Vec::from_iter(mounts),
            "devices": {},
            "user_ids": user_ids,
            "user": {"user": "", "group": "", "more_groups": []},
            "privileges": {"capabilities": capabilities, "may_escalate": true, "has_seccomp": true},
            "owned": [],
        });
        let env = vec![("PATH".into(), "/usr/bin:/bin".into())];
        let program = Program { argv: Vec::new(), env, working_dir: "/".into() };
        Pod {
            container: serde_json::from_value(container).unwrap(),
            program,
            cgroup: None,
            terminal: None,
            folder,
        }
    }

    /// Returns a path in the pod's folder on the machine.
    pub fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    pub fn in_image(&self, name: &str) -> PathBuf {
        self.path("layers/image").join(name)
    }

    pub fn link_in_image(&self, name: &str, target: &str) {
        symlink(target, self.in_image(name)).unwrap();
    }

    /// Mounts a new, writable folder of the machine, and returns its path there.
    pub fn share(&mut self, target: &str) -> PathBuf {
        let folder = self.path(&format!("shared-{}", self.container.mounts.len()));
        fs::create_dir(&folder).unwrap();
        fs::set_permissions(&folder, Permissions::from_mode(0o777)).unwrap();
        let source = Source::Machine(folder.clone());
        self.container.mounts.push(Mount { source, target: target.into(), is_read_only: false });
        folder
    }

    pub fn sh(&self, script: &str) -> String {
        self.run(&["sh", "-c", script])
    }

    /// Perl can make any system call.
    pub fn perl(&self, script: &str) -> String {
        self.run(&["perl", "-le", script])
    }

    /// Returns the program's output, or the reason why it did not start.
    pub fn run(&self, argv: &[&str]) -> String {
        let argv = argv.iter().map(ToString::to_string).collect();
        let order = Order {
            container: self.container.clone(),
            program: Program { argv, ..self.program.clone() },
            cgroup: self.cgroup.clone(),
            mutant: crate::active_mutant(),
        };
        fs::write(self.path("order"), serde_json::to_vec(&order).unwrap()).unwrap();
        let input = self.terminal.as_ref().map_or(Stdio::null(), |file| file.try_clone().unwrap().into());
        let mut agent = Command::new(std::env::current_exe().unwrap());
        let output = agent.env(ROLE, "agent").current_dir(&self.folder).stdin(input).output().unwrap();
        String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).trim().to_owned()
    }
}

impl Drop for Pod {
    fn drop(&mut self) {
        self.cgroup.iter().for_each(|cgroup| cgroup.remove().unwrap());
    }
}

extern "C" fn play_role() {
    let Ok(role) = std::env::var(ROLE) else { return };
    match role.as_str() {
        "agent" => agent(&read_order()),
        "shim" => shim(),
        "starter" => starter(&read_order()),
        _ => {
            println!("read-only: {}", statvfs("/proc/self/exe").unwrap().flags().contains(FsFlags::ST_RDONLY))
        }
    }
    exit(0);
}

fn read_order() -> Order {
    let order: Order = serde_json::from_slice(&fs::read("order").unwrap()).unwrap();
    muster_mutant::mutants::choose(order.mutant.as_deref());
    order
}

fn agent(order: &Order) {
    let is_rootless = order.container.user_ids == UserIds::One && order.container.team.is_none();
    unshare(CloneFlags::CLONE_NEWNS).unwrap();
    mount(NONE, "/", NONE, MsFlags::MS_REC | MsFlags::MS_PRIVATE, NONE).unwrap();
    // Virtual machines have no such counters.
    mount(Some("tmpfs"), "/sys/devices/system/cpu", Some("tmpfs"), MsFlags::empty(), NONE).unwrap();
    fs::create_dir_all("/sys/devices/system/cpu/cpu0/thermal_throttle/count").unwrap();
    if is_rootless {
        muster_container::give_tree(Path::new("."), AGENT_USER, AGENT_USER).unwrap();
    }
    muster_container::bind_file_read_only(&std::env::current_exe().unwrap(), Path::new("starter")).unwrap();
    // SAFETY: the only pointer is to a static C string.
    unsafe { libc::syscall(libc::SYS_keyctl, libc::KEYCTL_JOIN_SESSION_KEYRING, c"of-the-agent".as_ptr()) };
    if is_rootless {
        enter_user_namespace();
    }
    let namespaces = CloneFlags::CLONE_NEWNS | CloneFlags::CLONE_NEWPID | CloneFlags::CLONE_NEWIPC;
    unshare(namespaces | CloneFlags::CLONE_NEWUTS | CloneFlags::CLONE_NEWNET).unwrap();
    start("shim");
}

fn enter_user_namespace() {
    setgroups(&[]).unwrap();
    setgid(AGENT_USER.into()).unwrap();
    setuid(AGENT_USER.into()).unwrap();
    prctl::set_dumpable(true).unwrap();
    unshare(CloneFlags::CLONE_NEWUSER).unwrap();
    fs::write("/proc/self/setgroups", "deny").unwrap();
    fs::write("/proc/self/uid_map", format!("0 {AGENT_USER} 1")).unwrap();
    fs::write("/proc/self/gid_map", format!("0 {AGENT_USER} 1")).unwrap();
}

fn shim() {
    let flags = MsFlags::MS_NOSUID | MsFlags::MS_NODEV | MsFlags::MS_NOEXEC;
    mount(Some("proc"), "/proc", Some("proc"), flags, NONE).unwrap();
    let folder = File::open(".").unwrap();
    // SAFETY: the call takes only integers, and nothing else uses that descriptor.
    assert_eq!(unsafe { libc::dup2(folder.as_raw_fd(), LEAKED) }, LEAKED);
    start("starter");
}

fn starter(order: &Order) {
    order.cgroup.iter().for_each(|cgroup| cgroup.door().unwrap().enter().unwrap());
    let folder = std::env::current_dir().unwrap().join("container");
    match muster_container::create(&order.container, &order.program, &folder, order.cgroup.as_ref()) {
        StartError::Setup(error) => println!("not set up: {error:#}"),
        StartError::Program(error) => {
            println!("not executed: {error}; traceable: {}", prctl::get_dumpable().unwrap())
        }
    }
}

fn start(role: &str) {
    // The second variable makes the environment look like a table of users.
    let variables = [(ROLE, role), ("ROW", "\nof-the-starter:x:5:5:\n")];
    Command::new("./starter").env_clear().envs(variables).status().unwrap();
}
