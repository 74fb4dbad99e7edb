//! The list of idle jobs, and postponements.
