//! Applies the rules of queues (decision 0060). [`admit`] enforces limits and preempts, [`evict`] stops jobs on their queue's
//! behalf, and [`objects`] follows changes of jobs and queues.

mod admit;
mod evict;
mod objects;
