//! The remote shell. It takes the arguments of `ssh`, and reaches only the pods of its job.

use std::io::{self, Write};
use std::net::{SocketAddr, TcpStream};
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::thread;

use anyhow::{Context, bail};
use muster_model::variable;

use crate::gang::{Gang, Route, USED};
use crate::wire::{self, Kind, Order};
use crate::{pod, signals, variables};

/// The options of `ssh` that take a value. All options concern the connection, which needs none here.
const WITH_VALUE: &str = "BbcDEeFIiJLlmOoPpQRSWw";

/// The parts of an `ssh` command line.
#[derive(Debug, PartialEq, Eq)]
struct Call<'a> {
    host: &'a str,
    line: String,
    reads_input: bool,
}

/// Runs a line in one of the job's pods, and returns its exit code.
pub(crate) fn rsh(gang: &Gang, words: &[String]) -> anyhow::Result<u8> {
    let call = Call::parse(words).context("the remote shell takes HOST COMMAND")?;
    let Some(rank) = gang.rank_of(call.host) else {
        bail!("{:?} is no pod of this job; ${} lists them", call.host, variable::HOSTFILE);
    };
    if call.line.is_empty() {
        bail!("the remote shell needs a command; `muster exec -it` opens a shell in a pod");
    }
    let mut shell = pod::shell(&call.line);
    match gang.hosts[rank].route {
        Route::Here => Err(shell.exec()).context("cannot start a shell"),
        Route::Srun => Err(through_srun(&gang.hosts[rank].name, &shell).exec()).context("cannot run srun"),
        Route::Worker(address) => {
            in_worker(gang, rank, address, &call).with_context(|| format!("the connection to pod {rank}"))
        }
    }
}

/// Like [`rsh`], but leaves other hosts to the image's own `ssh`, so that commands such as `git clone` keep working.
pub(crate) fn ssh(gang: &Gang, words: &[String]) -> anyhow::Result<u8> {
    let is_ours = Call::parse(words).is_some_and(|call| gang.rank_of(call.host).is_some());
    match gang.hidden_program("ssh") {
        Some(real) if !is_ours => Err(Command::new(real).args(words).exec()).context("cannot run ssh"),
        _ => rsh(gang, words),
    }
}

impl Call<'_> {
    /// Like `ssh`, it takes options before and after the host.
    fn parse(words: &[String]) -> Option<Call<'_>> {
        let mut words = words.iter().map(String::as_str).peekable();
        let (mut host, mut reads_input) = (None, true);
        while let Some(word) = words.next_if(|word| host.is_none() || word.starts_with('-')) {
            let Some(letters) = word.strip_prefix('-') else {
                host = Some(word);
                continue;
            };
            let flags = letters.split(|letter| WITH_VALUE.contains(letter)).next().unwrap_or_default();
            reads_input &= !flags.contains('n');
            if flags.len() + 1 == letters.len() {
                words.next();
            }
        }
        Some(Call { host: host?, line: words.collect::<Vec<_>>().join(" "), reads_input })
    }
}

/// Returns a step with the whole share of one node, beside the steps that already run there.
fn through_srun(node: &str, shell: &Command) -> Command {
    let mut srun = pod::command("srun");
    srun.args(["--nodes=1", "--ntasks=1", "--ntasks-per-node=1", "--whole", "--overlap", "--cpu-bind=none"]);
    srun.args(["--mpi=none", "--export=ALL", "--quiet", "--nodelist", node]);
    srun.arg(shell.get_program()).args(shell.get_args());
    srun
}

fn in_worker(gang: &Gang, rank: usize, address: SocketAddr, call: &Call<'_>) -> io::Result<u8> {
    signals::outlast_stop()?;
    let stream = wire::connect(address, &gang.key, rank)?;
    wire::send_json(
        &stream,
        Kind::Run,
        &Order { line: call.line.clone(), variables: variables::changed(gang) },
    )?;
    std::fs::write(gang.path(USED), "")?;
    let (sender, reads_input) = (stream.try_clone()?, call.reads_input);
    thread::spawn(move || send_input(&sender, reads_input));
    loop {
        match wire::receive(&stream)? {
            (Kind::Output, bytes) => write_now(io::stdout(), &bytes)?,
            (Kind::Errors, bytes) => write_now(io::stderr(), &bytes)?,
            (_, code) => return Ok(code.first().copied().unwrap_or(crate::FAILED)),
        }
    }
}

fn send_input(stream: &TcpStream, reads_input: bool) -> io::Result<()> {
    if reads_input {
        // An input that cannot be read has ended.
        let _ended = wire::pump(io::stdin(), |bytes| wire::send(stream, Kind::Input, bytes));
    }
    wire::send(stream, Kind::Input, &[])
}

fn write_now(mut output: impl Write, bytes: &[u8]) -> io::Result<()> {
    output.write_all(bytes)?;
    output.flush()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_arguments_of_ssh_are_read() {
        for (words, host, line, reads_input) in [
            ("a hostname -I", "a", "hostname -I", true),
            ("-x a orted -mca b", "a", "orted -mca b", true),
            ("-o PasswordAuthentication=no -p 22 a true", "a", "true", true),
            ("-xnp 22 -lnobody a true", "a", "true", false),
            ("-lnobody a -n -- true", "a", "true", false),
            ("-oConnectTimeout=9 a", "a", "", true),
        ] {
            let words: Vec<String> = words.split(' ').map(str::to_owned).collect();
            assert_eq!(Call::parse(&words), Some(Call { host, line: line.to_owned(), reads_input }));
        }
        assert_eq!(Call::parse(&["-V".to_owned()]), None);
    }
}
