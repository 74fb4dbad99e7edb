//! The routes that show the use of GPUs.
