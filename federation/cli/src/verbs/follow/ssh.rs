//! `muster ssh`: lets OpenSSH and editors reach a pod that has no SSH server (decision 0127).
//!
//! ```text
//!  ssh <--SSH on a pipe--> muster ssh --proxy <--exec, port forwarding--> hub <--> pod
//! ```
//!
//! The SSH connection ends on the user's machine. The hub sees only `exec` and `portforward`, with their rights and audit.

mod remote;
mod server;
mod session;
mod sftp;
mod shell;

use std::os::unix::process::CommandExt;
use std::process::Command;

use clap::Args;
use http::Method;
use muster_pod::Template;

use self::remote::Remote;

pub(crate) use self::remote::quoted;
use super::exec;
use crate::client::Api;
use crate::exit::{Exit, Failure};
use crate::verbs::input::pick::{JobName, WORK, WorkKind};
use crate::verbs::print::screen;
use crate::verbs::requests::hub::HubArgs;

const DOMAIN: &str = ".muster";
/// The server is a child process of ssh, so its key proves nothing. The kubeconfig authenticates the hub.
const OPTIONS: [&str; 4] =
    ["StrictHostKeyChecking no", "UserKnownHostsFile /dev/null", "LogLevel ERROR", "ForwardAgent no"];
const EXAMPLES: &str = "\
Examples:
  muster ssh job/train
  muster ssh job/train -L 6006:localhost:6006 -- nvidia-smi -l
  muster ssh --config >> ~/.ssh/config, and then: scp notes.txt train.muster:";

/// Arguments of `muster ssh`.
#[derive(Args)]
#[command(after_help = EXAMPLES)]
pub struct SshArgs {
    /// job/NAME (its first pod that runs), or the name of a job or pod
    #[arg(value_name = "job/NAME|POD", required_unless_present = "config")]
    what: Option<String>,
    /// Print an entry for ~/.ssh/config, with which each job or pod is the host NAME.muster or NAME.NAMESPACE.muster
    #[arg(long, conflicts_with_all = ["proxy", "forward", "command"])]
    config: bool,
    /// Speak SSH on standard input and output, as the entry's ProxyCommand
    #[arg(long, conflicts_with_all = ["forward", "command"])]
    proxy: bool,
    /// Forward a local port, as with ssh; may be repeated
    #[arg(short = 'L', value_name = "PORT:localhost:PORT")]
    forward: Vec<String>,
    /// Command to run instead of a shell
    #[arg(last = true, value_name = "COMMAND")]
    command: Vec<String>,
    #[command(flatten)]
    hub: HubArgs,
}

/// Runs `muster ssh`.
pub async fn run(args: SshArgs) -> anyhow::Result<Exit> {
    let api = args.hub.api()?;
    let what = args.what.as_deref().unwrap_or_default();
    if args.config {
        let (host, target) = match what.rsplit('/').next() {
            None | Some("") => ("*", "%h".to_owned()),
            Some(name) => (name, word(what)),
        };
        let options = options(&args.hub, &api.namespace, &target)?;
        screen::print(&format!("\nHost {host}{DOMAIN}\n  {}\n", options.join("\n  ")))?;
        return Ok(Exit::Done);
    }
    let remote = Box::pin(find(api, what)).await?;
    if args.proxy {
        server::serve(remote).await?;
        return Ok(Exit::Done);
    }
    let mut ssh = Command::new("ssh");
    for option in options(&args.hub, &remote.api.namespace, &word(&format!("pod/{}", remote.pod)))? {
        ssh.args(["-o", &option]);
    }
    ssh.args(args.forward.iter().flat_map(|ports| ["-L", ports]));
    let error = ssh
        .arg("--")
        .arg(format!("{}.{}{DOMAIN}", remote.pod, remote.api.namespace))
        .args(&args.command)
        .exec();
    Err(Failure::usage(format!(
        "ssh: {error}; install OpenSSH's client, or use `muster exec -it {what} -- sh`"
    ))
    .into())
}

/// Editors start ssh without the user's variables and working folder, so the entry depends on neither.
fn options(hub: &HubArgs, namespace: &str, target: &str) -> anyhow::Result<Vec<String>> {
    let mut words = Vec::new();
    if let Some(files) = hub.kubeconfig_variable() {
        words.extend(["env".to_owned(), format!("KUBECONFIG={files}")]);
    }
    words.push(std::env::current_exe()?.display().to_string());
    words.extend(["ssh", "-n", namespace].map(str::to_owned));
    words.extend(hub.context.iter().map(|context| format!("--context={context}")));
    let words: Vec<String> = words.iter().map(|text| word(text)).collect();
    let proxy = format!("ProxyCommand {} --proxy {target}", words.join(" "));
    Ok(std::iter::once(proxy).chain(OPTIONS.map(str::to_owned)).collect())
}

/// Quotes a word of a ProxyCommand, in which ssh expands `%`.
fn word(text: &str) -> String {
    quoted(text).replace('%', "%%")
}

async fn find(mut api: Api, what: &str) -> Result<Remote, Failure> {
    let job = locate(&api, what).await?;
    api.namespace.clone_from(&job.namespace);
    let pod = exec::pod(&api, &job.kind.reference(&job.name)).await?;
    let shown = api.request(Method::GET, &exec::pod_path(&api.namespace, &pod), None).await?.json()?;
    let container =
        exec::container(&shown, None).or(Template::new(&shown).program().name().map(str::to_owned));
    Ok(Remote { api, pod, container })
}

/// Finds the job or pod that an argument or a host name stands for.
async fn locate(api: &Api, what: &str) -> Result<JobName, Failure> {
    let host = what.strip_suffix(DOMAIN);
    let whole = host.unwrap_or(what);
    // Names may have dots, so the last word of a host is a namespace only if that has such a job.
    let split = host.and_then(|host| host.rsplit_once('.'));
    let mut readings = Vec::from_iter(split.map(|(name, namespace)| JobName::parse(name, namespace)));
    readings.push(JobName::parse(whole, &api.namespace));
    if WorkKind::given_in(whole).is_some() {
        return Ok(readings.remove(0));
    }
    let mut reasons = Vec::new();
    for mut job in readings {
        let mut reason = String::new();
        // The last kind is Pod, whose error then describes a name that nothing has.
        for kind in WORK {
            job.kind = kind;
            match api.request(Method::GET, &job.object_path(), None).await?.json() {
                Ok(_) => return Ok(job),
                // An outage must not lead to the job of the other reading.
                Err(failure) if failure.is_unreachable() => return Err(failure),
                Err(failure) => reason = format!("namespace {}: {failure}", job.namespace),
            }
        }
        if split.is_none() {
            return Ok(job);
        }
        reasons.push(reason);
    }
    Err(Failure::negative(format!("{what} is no job or pod; see `muster get jobs`\n{}", reasons.join("\n"))))
}
