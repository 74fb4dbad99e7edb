//! An agent finds its cluster's GPU exporters, and attributes their samples.
