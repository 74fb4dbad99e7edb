//! `muster run -i`: a command that is connected to this terminal, in a job that ends with it.
//!
//! The pod's own program only reads its standard input, to which this client stays attached. That input closes when the
//! client leaves for any reason, so even a killed client frees its GPUs. The user's command runs beside it, through exec.

use std::time::Duration;

use futures::{SinkExt, StreamExt};
use muster_model::{setup_words, variable};
use muster_pod::Template;
use tokio::signal::unix::{SignalKind, signal};
use tokio_tungstenite::tungstenite::{Bytes, Message};

use super::relay::Wait;
use crate::exit::{Exit, Failure};
use crate::verbs::follow::conversation::{self, Connected, Socket};
use crate::verbs::follow::exec;
use crate::verbs::follow::logs::LogPart;
use crate::verbs::follow::terminal::RawTerminal;
use crate::verbs::follow::tracked_job::{POLL, TrackedJob};
use crate::verbs::print::screen::warn;

/// The name of the only container of `muster run`.
pub const CONTAINER: &str = "main";
/// The pod's program. It also ends if no client has attached after two minutes.
pub const KEEPER: &str = "trap 'exit 0' TERM
(sleep 120; kill $$) >/dev/null 2>&1 &
read -r line
kill $!
while read -r line; do :; done
exit 0
";
/// The command if the user names none.
const SHELL: [&str; 3] = ["/bin/sh", "-c", "command -v bash >/dev/null && exec bash; exec sh"];
/// The time between two lines to the keeper, so that no proxy closes the connection as idle.
const KEEP_ALIVE: Duration = Duration::from_secs(20);
/// An empty line on the channel of standard input.
const LINE: &[u8] = b"\0\n";

/// The command of an interactive job.
pub struct Session {
    pub command: Vec<String>,
    /// It runs in the command's own shell, so that the user sees its output and keeps its variables.
    pub setup: Option<String>,
    pub tty: bool,
}

impl Session {
    /// Runs the command once the pod runs, and returns its exit code once the job has ended.
    pub async fn hold(&self, job: &mut TrackedJob) -> anyhow::Result<Exit> {
        let mut interrupts = signal(SignalKind::interrupt())?;
        let mut hangups = signal(SignalKind::hangup())?;
        let mut terminations = signal(SignalKind::terminate())?;
        warn(&format!("job/{} created", job.name.name));
        let result = tokio::select! {
            code = Box::pin(self.run(job)) => match code {
                Ok(code) => return Ok(Exit::Code(code)),
                Err(failure) => Err(failure.into()),
            },
            _ = interrupts.recv() => Ok(Exit::Code(super::INTERRUPTED)),
            _ = hangups.recv() => Ok(Exit::Code(129)),
            _ = terminations.recv() => Ok(Exit::Code(143)),
        };
        // A failed job stays, so that its cause can be looked up.
        if !job.has_ended()
            && let Err(failure) = super::cancel(job).await
        {
            warn(&format!("muster: {} was not deleted, but ends by itself: {failure}", job.name));
        }
        result
    }

    async fn run(&self, job: &mut TrackedJob) -> Result<u8, Failure> {
        let pod = wait_for_pod(job).await?;
        let program = Template::new(&job.object["spec"]["template"]).program();
        let container = program.name().map(str::to_owned);
        let words = self.words(program.working_dir());
        let input = Connected { stdin: true, tty: false };
        let mut keeper = exec::connect(&job.api, &pod, "attach", container.clone(), input, &[]).await?;
        // The first line tells the keeper that a client has come.
        keeper.send(Message::Binary(Bytes::from_static(LINE))).await.map_err(|_| lost())?;
        let connected = Connected { stdin: true, tty: self.tty };
        let socket = exec::connect(&job.api, &pod, "exec", container, connected, &words).await?;
        let raw = self.tty.then(RawTerminal::enter).transpose()?;
        let code = tokio::select! {
            code = conversation::hold(socket, connected) => code,
            () = keep(&mut keeper) => Err(lost()),
        };
        drop(raw);
        drop(keeper);
        let code = code?;
        // The outputs are stored before the job ends.
        while job.refresh().await?.is_none() {
            tokio::time::sleep(POLL).await;
        }
        Ok(code)
    }

    fn words(&self, working_dir: Option<&str>) -> Vec<String> {
        let mut words = Vec::new();
        // Commands start in a container's `workingDir` by themselves.
        if working_dir.is_none() {
            let enter = format!(r#"cd "${{{}:-.}}" && exec "$@""#, variable::WORKDIR);
            words.extend(["/bin/sh", "-c", &enter, "sh"].map(str::to_owned));
        }
        words.extend(self.setup.as_deref().map(setup_words).unwrap_or_default());
        if self.command.is_empty() {
            words.extend(SHELL.map(str::to_owned));
        }
        words.extend_from_slice(&self.command);
        words
    }
}

/// Returns the name of the job's running pod, and says meanwhile why there is none.
pub async fn wait_for_pod(job: &mut TrackedJob) -> Result<String, Failure> {
    let path = LogPart::followed(&job.name.namespace).pods_path(job.uid());
    let mut wait = Wait::new();
    loop {
        if let Some(end) = job.refresh().await? {
            job.check(&end).await?;
            return Err(lost());
        }
        if let Some(pod) = exec::running(&job.get(&path).await?.json()?, job.name.kind) {
            return Ok(pod);
        }
        wait.explain(job).await;
        tokio::time::sleep(POLL).await;
    }
}

/// Keeps the keeper's input open, and returns when the connection has ended.
async fn keep(keeper: &mut Socket) {
    let mut ticks = tokio::time::interval(KEEP_ALIVE);
    loop {
        let is_open = tokio::select! {
            _ = ticks.tick() => keeper.send(Message::Binary(Bytes::from_static(LINE))).await.is_ok(),
            message = keeper.next() => matches!(message, Some(Ok(_))),
        };
        if !is_open {
            return;
        }
    }
}

fn lost() -> Failure {
    Failure::unreachable("the pod has ended, or the connection to it; `muster events` may show the cause")
}

#[cfg(test)]
#[path = "shell_tests.rs"]
mod tests;
