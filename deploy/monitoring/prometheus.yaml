# Scrapes the three replicas of `muster up`. The rules and dashboards expect the job names muster-hub and muster-agent.
global: {scrape_interval: 15s, evaluation_interval: 15s}
rule_files: [alerts.yaml]
scrape_configs:
- job_name: muster-hub
  # If the replicas have an opsTokenFile:
  # authorization: {credentials_file: ops-token}
  static_configs:
  - targets: ["127.0.0.1:7471", "127.0.0.1:7472", "127.0.0.1:7473"]
# The agents that run with --metrics-address.
- job_name: muster-agent
  static_configs:
  - targets: []
