//! Simulates a partition inside the agent: while the gate is closed, it neither dials nor holds a session.

use tokio::sync::watch;

/// The gate that the agent checks before it dials.
#[derive(Clone, Debug)]
pub struct Gate(watch::Receiver<bool>);

impl Gate {
    /// Creates an open gate and the sender that controls it: `true` closes it.
    pub fn new() -> (watch::Sender<bool>, Gate) {
        let (closed, gate) = watch::channel(false);
        (closed, Gate(gate))
    }

    /// Waits until the gate is open or its sender is dropped.
    pub async fn opened(&mut self) {
        let _ = self.0.wait_for(|closed| !closed).await;
    }

    /// Waits until the gate is closed. Never returns if the sender is dropped while it is open.
    pub async fn closed(&mut self) {
        if self.0.wait_for(|closed| *closed).await.is_err() {
            std::future::pending::<()>().await;
        }
    }
}
