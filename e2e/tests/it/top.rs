//! `muster top`, `cost` and `why` show the use of GPUs.
