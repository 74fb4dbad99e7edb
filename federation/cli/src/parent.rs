//! Children of `muster up` exit with it: their standard input is a pipe from the parent, and they exit when it closes.

use tokio::signal::unix::{SignalKind, signal};
use tokio_util::sync::CancellationToken;

/// A token that is cancelled on SIGINT and on SIGTERM.
pub fn shutdown_token() -> anyhow::Result<CancellationToken> {
    let token = CancellationToken::new();
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    let cancel = token.clone();
    tokio::spawn(async move {
        tokio::select! {
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
        }
        cancel.cancel();
    });
    Ok(token)
}

/// Returns a token that SIGUSR1 cancels, just before it cancels `shutdown`.
pub fn restart_token(shutdown: CancellationToken) -> anyhow::Result<CancellationToken> {
    let token = CancellationToken::new();
    let mut asked = signal(SignalKind::user_defined1())?;
    let restart = token.clone();
    tokio::spawn(async move {
        asked.recv().await;
        restart.cancel();
        shutdown.cancel();
    });
    Ok(token)
}

/// Returns when the parent's pipe on standard input closes. Never returns if `with_parent` is false.
pub async fn parent_gone(with_parent: bool) {
    if !with_parent {
        return std::future::pending().await;
    }
    let (sender, ended) = tokio::sync::oneshot::channel::<()>();
    // Use a plain thread, because a tokio blocking thread would stall the runtime's shutdown.
    std::thread::spawn(move || {
        let _ = std::io::copy(&mut std::io::stdin().lock(), &mut std::io::sink());
        drop(sender);
    });
    let _ = ended.await;
}

/// Names the environment variable with a member's join token, for a child that runs several agents.
pub fn token_variable(member: &str) -> String {
    format!("MUSTER_JOIN_TOKEN_{member}")
}
