//! Prepares the process for a command: TLS, the limit on open files, and the async runtime.

use std::cell::Cell;
use std::io;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use futures::FutureExt;
use nix::sys::resource::{Resource, getrlimit, setrlimit};
use tokio::runtime::{Builder, Runtime};

use crate::exit::Exit;

/// The soft limit on open files that the executable asks for.
const OPEN_FILES: u64 = 65_536;
/// How long a blocking thread waits for more work. Idle threads take tasks in turn, so with Tokio's 10 s a trickle of
/// reads keeps all threads of a burst alive, and the allocator holds a few MiB for each.
const IDLE_THREAD_TIME: Duration = Duration::from_millis(200);
/// The least time between two calls of the allocator's collection on one thread.
const COLLECTION_PAUSE: Duration = Duration::from_secs(1);

/// Runs the only command of this process to its end.
pub fn block_on(command: impl Future<Output = anyhow::Result<Exit>>) -> anyhow::Result<ExitCode> {
    rustls::crypto::aws_lc_rs::default_provider()
        .install_default()
        .expect("the first provider of this process");
    // A sandbox may forbid it, and most commands need few files.
    let _ = allow_more_open_files();
    let runtime = new_runtime()?;
    // The box lets all commands share one copy of the runtime's code.
    let done = runtime.block_on(command.boxed_local());
    runtime.shutdown_timeout(Duration::from_millis(200));
    done.map(Exit::code)
}

fn new_runtime() -> io::Result<Runtime> {
    Builder::new_multi_thread()
        .thread_keep_alive(IDLE_THREAD_TIME)
        .on_thread_park(return_freed_memory)
        .enable_all()
        .build()
}

/// Returns memory to the kernel once it has been free for a few seconds.
///
/// mimalloc has no timer. It returns memory only after a thread has taken its slow path 10,000 times, so a server that
/// falls quiet after a burst would stay at its peak. Workers therefore call this before they wait for work.
fn return_freed_memory() {
    thread_local! {
        static COLLECTED: Cell<Instant> = Cell::new(Instant::now());
    }
    if COLLECTED.get().elapsed() >= COLLECTION_PAUSE {
        // Without force, memory that was freed a moment ago stays for the next request.
        mimalloc::collect(false);
        COLLECTED.set(Instant::now());
    }
}

/// The usual soft limit of 1,024 would be reached before any limit on connections or logs.
fn allow_more_open_files() -> nix::Result<()> {
    let (soft, hard) = getrlimit(Resource::RLIMIT_NOFILE)?;
    setrlimit(Resource::RLIMIT_NOFILE, soft.max(OPEN_FILES).min(hard), hard)
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::hint::black_box;

    use mimalloc::MiMalloc;

    use super::*;

    const BURST_MIB: u64 = 128;

    fn resident_mib() -> u64 {
        let status = std::fs::read_to_string("/proc/self/status").unwrap();
        let line = status.lines().find_map(|line| line.strip_prefix("RssAnon:")).unwrap();
        line.trim().trim_end_matches(" kB").parse::<u64>().unwrap() >> 10
    }

    #[test]
    fn a_quiet_process_returns_the_memory_of_a_burst() {
        let burst = async {
            // The tests' own allocator is the C library's, so that only the burst gives mimalloc work.
            let mut buffers = Vec::new();
            for _ in 0..BURST_MIB {
                let mut buffer = Vec::new_in(MiMalloc);
                buffer.resize(1 << 20, 1_u8);
                buffers.push(buffer);
            }
            let peak = resident_mib();
            drop(black_box(buffers));

            let mut heartbeat = tokio::time::interval(Duration::from_millis(100));
            let began = Instant::now();
            while resident_mib() > peak - BURST_MIB / 2 {
                assert!(
                    began.elapsed() < Duration::from_secs(30),
                    "the process still has {} MiB",
                    resident_mib()
                );
                heartbeat.tick().await;
            }
        };
        let runtime = new_runtime().unwrap();
        runtime.block_on(runtime.spawn(burst)).unwrap();
    }
}
