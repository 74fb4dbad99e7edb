//! Agents measure the use of GPUs, and Runs keep its totals.
