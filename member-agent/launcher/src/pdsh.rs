//! The part of `pdsh` that DeepSpeed uses: one line on several hosts at once, with each host's name before its output.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::process::{Child, Command, Stdio};
use std::thread;
use std::time::Duration;

use anyhow::{Context, bail};
use muster_model::variable;

use crate::gang::{Gang, RSH};
use crate::signals;

/// Longer lines, such as those of a progress bar, are passed on in parts.
const LINE_BYTES_MAX: u64 = 64 << 10;
const LOOK_AGAIN: Duration = Duration::from_millis(100);

#[derive(Debug, PartialEq, Eq)]
struct Call<'a> {
    hosts: Vec<&'a str>,
    line: String,
}

/// Returns the highest exit code of all hosts, as `pdsh -S` does.
pub(crate) fn run(gang: &Gang, words: &[String]) -> anyhow::Result<u8> {
    let call = Call::parse(words)?;
    if let Some(host) = call.hosts.iter().find(|host| gang.rank_of(host).is_none()) {
        bail!("pdsh: {host:?} is no pod of this job; name those of ${}, with commas", variable::HOSTFILE);
    }
    signals::outlast_stop()?;
    if gang.is_allocation() {
        thread::spawn(pass_stop_to_steps);
    }
    let mut shells = Vec::new();
    for (number, host) in call.hosts.iter().enumerate() {
        let mut shell = Command::new(gang.path(RSH));
        shell.arg(host).arg(filled(&call.line, host, number));
        shell.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
        shells.push((host, shell.spawn().context("cannot start the remote shell")?));
    }
    let codes = thread::scope(|scope| {
        let threads: Vec<_> =
            shells.into_iter().map(|(host, shell)| scope.spawn(|| attend(host, shell))).collect();
        threads
            .into_iter()
            .map(|thread| thread.join().unwrap_or(Ok(crate::FAILED)))
            .collect::<io::Result<Vec<_>>>()
    });
    Ok(codes?.into_iter().max().unwrap_or(0))
}

impl Call<'_> {
    fn parse(words: &[String]) -> anyhow::Result<Call<'_>> {
        let mut words = words.iter().map(String::as_str).peekable();
        let mut hosts = Vec::new();
        while let Some(option) = words.next_if(|word| word.starts_with('-')) {
            match option {
                "-w" => hosts.extend(words.next().unwrap_or_default().split(',')),
                // These concern the connections, which need no settings here.
                "-f" | "-l" | "-R" | "-t" => drop(words.next()),
                "-S" => {}
                _ => bail!("pdsh {option}: the pdsh of a Muster job takes only -w, -S, -f, -l, -R and -t"),
            }
        }
        let line = words.collect::<Vec<_>>().join(" ");
        if hosts.is_empty() || line.is_empty() {
            bail!("pdsh takes -w HOST,HOST COMMAND");
        }
        Ok(Call { hosts, line })
    }
}

/// Puts the host in place of `%h`, and its position in the list in place of `%n`.
fn filled(line: &str, host: &str, number: usize) -> String {
    let parts = line.split("%%").map(|part| part.replace("%h", host).replace("%n", &number.to_string()));
    parts.collect::<Vec<_>>().join("%")
}

fn attend(host: &str, mut shell: Child) -> io::Result<u8> {
    thread::scope(|scope| {
        scope.spawn(|| shell.stdout.take().map(|output| copy_lines(host, output, io::stdout())));
        shell.stderr.take().map(|errors| copy_lines(host, errors, io::stderr()))
    });
    let code = signals::code_of(shell.wait()?);
    if code != 0 {
        eprintln!("pdsh: {host}: the command ended with exit code {code}");
    }
    Ok(code)
}

fn copy_lines(host: &str, source: impl Read, mut target: impl Write) -> io::Result<()> {
    let mut source = BufReader::new(source);
    loop {
        let mut line = format!("{host}: ").into_bytes();
        if source.by_ref().take(LINE_BYTES_MAX).read_until(b'\n', &mut line)? == 0 {
            return Ok(());
        }
        if !line.ends_with(b"\n") {
            line.push(b'\n');
        }
        target.write_all(&line)?;
    }
}

/// The tasks of `srun` run outside of every pod, so only Slurm can bring them the signal.
fn pass_stop_to_steps() {
    while !signals::is_stopping() {
        thread::sleep(LOOK_AGAIN);
    }
    let job = std::env::var(variable::SLURM_JOB_ID).unwrap_or_default();
    if let Err(error) = Command::new("scancel").args(["--signal=TERM", &job]).status() {
        eprintln!("muster: warning: the other nodes get no SIGTERM: scancel: {error}");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn deepspeeds_call_is_read() {
        let words: Vec<String> =
            "-S -f 1024 -w a,b cd /w; launch --node_rank=%n".split(' ').map(str::to_owned).collect();
        let call = Call::parse(&words).unwrap();
        assert_eq!(call, Call { hosts: vec!["a", "b"], line: "cd /w; launch --node_rank=%n".to_owned() });
        assert_eq!(filled("%h is %n, not %%n or 5%", "b", 1), "b is 1, not %n or 5%");
        let refused = Call::parse(&["-a".to_owned(), "true".to_owned()]).unwrap_err();
        assert!(refused.to_string().starts_with("pdsh -a:"));
    }
}
