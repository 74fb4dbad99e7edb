//! A real Prometheus scrapes a federation, and runs its rules and dashboards.
