//! `muster notebook` is suspended when idle, and resumes with its folder.
