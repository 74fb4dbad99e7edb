# Run with `promtool test rules alerts_test.yaml`. Values are a minute apart.
rule_files: [alerts.yaml]
tests:
- name: short outages and values below the thresholds fire no alert
  interval: 1m
  input_series:
  - {series: 'up{job="muster-hub",instance="a"}', values: 1x70}
  - {series: 'up{job="muster-hub",instance="b"}', values: 1x60 0x2 1x6}
  - {series: 'muster_raft_is_leader{instance="a"}', values: 1x70}
  - {series: 'muster_raft_term{instance="a"}', values: 1x60 2x9}
  - {series: 'muster_raft_applied_index{instance="a"}', values: 0+9000x70}
  - {series: 'muster_raft_applied_index{instance="b"}', values: 4500+9000x70}
  - {series: 'muster_commit_duration_seconds_bucket{le="1"}', values: 0+100x70}
  - {series: 'muster_commit_duration_seconds_bucket{le="5"}', values: 0+100x70}
  - {series: 'muster_commit_duration_seconds_bucket{le="+Inf"}', values: 0+100x70}
  - {series: 'muster_api_requests_total{code="404"}', values: 0+100x70}
  - {series: 'muster_api_requests_total{code="503"}', values: 0+1x70}
  - {series: 'muster_requests_denied_total', values: 0+5x70}
  - {series: 'muster_requests_without_identity_total', values: 0x70}
  - {series: 'muster_disk_size_bytes', values: 100x70}
  - {series: 'muster_disk_available_bytes', values: 11x70}
  - {series: 'muster_clock_off_seconds', values: 1x70}
  - {series: 'muster_store_refusals_total', values: 7x70}
  - {series: 'muster_store_incomplete_trees', values: 0x70}
  - {series: 'muster_store_unreadable_tree{namespace="n",tree="t",contents="c"}', values: 1x2 stale}
  - {series: 'muster_store_bucket_up', values: 1x60 0x3 1x5}
  - {series: 'muster_metrics_omitted_series', values: 0x70}
  - {series: 'muster_member_in_contact{member="m"}', values: 1x60 0x4 1x4}
  - {series: 'muster_members_clock_drift_alarms', values: 0x70}
  - {series: 'muster_agent_connected{member="m"}', values: 1x70}
  - {series: 'muster_gpus{member="m",model="L4",state="unmeasured"}', values: 2x70}
  - {series: 'muster_gpus{member="m",model="L4",state="busy"}', values: 6x70}
  - {series: 'muster_transfers_finished_total{result="failed"}', values: 0x60 1x9}
  - {series: 'muster_burst_pool_failures{pool="p"}', values: 2x70}
  - {series: 'muster_burst_pool_paused{pool="q"}', values: 0x70}
  - {series: 'muster_game_day_failed{game_day="g"}', values: 0x70}
  - {series: 'muster_team_gpus{namespace="n",state="idle"}', values: 8x70}
  - {series: 'muster_team_gpus{namespace="n",state="busy"}', values: 80x70}
  - {series: 'muster_jobs_waiting_longest_seconds{namespace="n",reason="Suspended"}', values: 90000+60x70}
  - {series: 'muster_jobs_waiting_longest_seconds{namespace="n",reason="WaitingForQuota"}', values: 0+60x70}
  - {series: 'muster_jobs_waiting{namespace="n",reason="WaitingForQuota"}', values: 5x70}
  - {series: 'muster_budget_limit_dollars{namespace="n",budget="b"}', values: 100x70}
  - {series: 'muster_budget_warning_dollars{namespace="n",budget="b"}', values: 80x70}
  - {series: 'muster_budget_spent_dollars{namespace="n",budget="b"}', values: 79x70}
  - {series: 'muster_notifications_total{namespace="n",notifier="c",result="dropped"}', values: 3x70}
  promql_expr_test:
  - {expr: 'count_over_time(ALERTS{alertstate="firing"}[70m])', eval_time: 70m, exp_samples: []}

- name: every alert fires on its condition
  interval: 1m
  input_series:
  - {series: 'up{job="muster-hub",instance="a"}', values: 1x70}
  - {series: 'up{job="muster-hub",instance="b"}', values: 0x70}
  - {series: 'muster_raft_is_leader{instance="a"}', values: 0x70}
  - {series: 'muster_raft_term{instance="a"}', values: 1+1x70}
  - {series: 'muster_raft_applied_index{instance="a"}', values: 0+9000x70}
  - {series: 'muster_raft_applied_index{instance="b"}', values: 0x70}
  - {series: 'muster_commit_duration_seconds_bucket{le="1"}', values: 0+90x70}
  - {series: 'muster_commit_duration_seconds_bucket{le="5"}', values: 0+100x70}
  - {series: 'muster_commit_duration_seconds_bucket{le="+Inf"}', values: 0+100x70}
  - {series: 'muster_api_requests_total{code="404"}', values: 0+100x70}
  - {series: 'muster_api_requests_total{code="503"}', values: 0+10x70}
  - {series: 'muster_requests_denied_total', values: 0+40x70}
  - {series: 'muster_requests_without_identity_total', values: 0+40x70}
  - {series: 'muster_disk_size_bytes', values: 100x70}
  - {series: 'muster_disk_available_bytes', values: 9x70}
  - {series: 'muster_clock_off_seconds', values: 3x70}
  - {series: 'muster_store_refusals_total', values: 0+1x70}
  - {series: 'muster_store_incomplete_trees', values: 1x70}
  - {series: 'muster_store_unreadable_tree{namespace="n",tree="t",contents="c"}', values: 1x70}
  - {series: 'muster_store_bucket_up', values: 0x70}
  - {series: 'muster_metrics_omitted_series', values: 1x70}
  - {series: 'muster_member_in_contact{member="m"}', values: 0x70}
  - {series: 'muster_members_clock_drift_alarms', values: 1x70}
  - {series: 'muster_agent_connected{member="m"}', values: 0x70}
  - {series: 'muster_gpus{member="m",model="L4",state="unmeasured"}', values: 8x70}
  - {series: 'muster_gpus{member="m",model="L4",state="busy"}', values: 0x70}
  - {series: 'muster_transfers_finished_total{result="failed"}', values: 0+1x70}
  - {series: 'muster_burst_pool_failures{pool="p"}', values: 3x70}
  - {series: 'muster_burst_pool_paused{pool="q"}', values: 1x70}
  - {series: 'muster_game_day_failed{game_day="g"}', values: 1x70}
  - {series: 'muster_team_gpus{namespace="n",state="idle"}', values: 84x70}
  - {series: 'muster_team_gpus{namespace="n",state="busy"}', values: 4x70}
  - {series: 'muster_jobs_waiting_longest_seconds{namespace="n",reason="WaitingForQuota"}', values: 21600+60x70}
  - {series: 'muster_jobs_waiting{namespace="n",reason="ExceedsMaxQuota"}', values: 1x70}
  - {series: 'muster_budget_limit_dollars{namespace="n",budget="b"}', values: 100x70}
  - {series: 'muster_budget_warning_dollars{namespace="n",budget="b"}', values: 80x70}
  - {series: 'muster_budget_spent_dollars{namespace="n",budget="b"}', values: 80x60 100x9}
  - {series: 'muster_notifications_total{namespace="n",notifier="c",result="dropped"}', values: 0+1x70}
  promql_expr_test:
  - expr: count by (alertname) (count_over_time(ALERTS{alertstate="firing"}[70m]))
    eval_time: 70m
    exp_samples:
    - {labels: '{alertname="MusterReplicaDown"}', value: 1}
    - {labels: '{alertname="MusterNoLeader"}', value: 1}
    - {labels: '{alertname="MusterLeaderChangesOften"}', value: 1}
    - {labels: '{alertname="MusterReplicaLags"}', value: 1}
    - {labels: '{alertname="MusterCommitsSlow"}', value: 1}
    - {labels: '{alertname="MusterApiErrors"}', value: 1}
    - {labels: '{alertname="MusterRequestsRefused"}', value: 1}
    - {labels: '{alertname="MusterDiskLow"}', value: 1}
    - {labels: '{alertname="MusterClockOff"}', value: 1}
    - {labels: '{alertname="MusterStoreFull"}', value: 1}
    - {labels: '{alertname="MusterStoreIncomplete"}', value: 1}
    - {labels: '{alertname="MusterFilesUnreadable"}', value: 1}
    - {labels: '{alertname="MusterStoreBucketDown"}', value: 1}
    - {labels: '{alertname="MusterSeriesOmitted"}', value: 1}
    - {labels: '{alertname="MusterMemberOutOfContact"}', value: 1}
    - {labels: '{alertname="MusterMemberClockDrifts"}', value: 1}
    - {labels: '{alertname="MusterAgentDisconnected"}', value: 1}
    - {labels: '{alertname="MusterGpusUnmeasured"}', value: 1}
    - {labels: '{alertname="MusterTransfersFail"}', value: 1}
    - {labels: '{alertname="MusterBurstPoolFails"}', value: 2}
    - {labels: '{alertname="MusterGameDayFailed"}', value: 1}
    - {labels: '{alertname="MusterGpusIdle"}', value: 1}
    - {labels: '{alertname="MusterJobsWaitLong"}', value: 1}
    - {labels: '{alertname="MusterJobsCannotStart"}', value: 1}
    - {labels: '{alertname="MusterBudgetLow"}', value: 1}
    - {labels: '{alertname="MusterBudgetExhausted"}', value: 1}
    - {labels: '{alertname="MusterNotificationsDropped"}', value: 1}
  - expr: count by (alertname) (ALERTS{alertname=~"MusterBudget.*"})
    eval_time: 70m
    exp_samples:
    - {labels: '{alertname="MusterBudgetExhausted"}', value: 1}

- name: each kind of supply has its alert
  interval: 1m
  input_series:
  - {series: 'muster_supply_low{kind="admin-certificate"}', values: 0x10 1x10}
  - {series: 'muster_supply_low{kind="user-certificate"}', values: 0x10 1x10}
  - {series: 'muster_supply_low{kind="token"}', values: 0x10 1x10}
  - {series: 'muster_supply_low{kind="model-key"}', values: 0x10 1x10}
  - {series: 'muster_supply_low{kind="gateway-certificate"}', values: 0x10 1x10}
  - {series: 'muster_supply_low{kind="gateway-tls"}', values: 0x10 1x10}
  - {series: 'muster_supply_low{kind="replica-certificate"}', values: 0x10 1x10}
  - {series: 'muster_supply_low{kind="member-certificate"}', values: 0x10 1x10}
  - {series: 'muster_supply_low{kind="authority"}', values: 0x10 1x10}
  - {series: 'muster_supply_low{kind="prices"}', values: 0x10 1x10}
  - {series: 'muster_supply_low{kind="backup"}', values: 0x10 1x10}
  - {series: 'muster_supply_low{kind="store"}', values: 0x10 1x10}
  - {series: 'muster_supply_low{kind="pods"}', values: 0x10 1x10}
  - {series: 'muster_supply_low{kind="store-quota"}', values: 0x10 1x10}
  - {series: 'muster_supply_low{kind="resource-quota"}', values: 0x10 1x10}
  - {series: 'muster_supply_low{kind="model-versions"}', values: 0x10 1x10}
  promql_expr_test:
  - {expr: ALERTS, eval_time: 10m, exp_samples: []}
  - expr: count by (alertname) (ALERTS{alertstate="firing"})
    eval_time: 20m
    exp_samples:
    - {labels: '{alertname="MusterCredentialExpires"}', value: 4}
    - {labels: '{alertname="MusterCertificateNotRenewed"}', value: 4}
    - {labels: '{alertname="MusterAuthorityExpires"}', value: 1}
    - {labels: '{alertname="MusterPricesExpire"}', value: 1}
    - {labels: '{alertname="MusterBackupOld"}', value: 1}
    - {labels: '{alertname="MusterHubFills"}', value: 2}
    - {labels: '{alertname="MusterQuotaLow"}', value: 3}

- name: a small disk is low near its reserve, and a replaced certificate is not
  interval: 1m
  input_series:
  - {series: 'muster_disk_size_bytes{instance="a"}', values: 8000x10}
  - {series: 'muster_disk_available_bytes{instance="a"}', values: 2500x10}
  - {series: 'muster_supply_low{instance="a",kind="disk",name="hub-1"}', values: 1x10}
  - {series: 'muster_supply_low{instance="a",kind="admin-certificate"}', values: 1x10}
  - {series: 'muster_supply_low{instance="b",kind="admin-certificate"}', values: 0x10}
  promql_expr_test:
  - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
    eval_time: 10m
    exp_samples:
    - {labels: '{alertname="MusterDiskLow",instance="a"}', value: 1}

- name: a hub is reported after two hours without a schedule of backups
  interval: 5m
  input_series:
  - {series: muster_raft_is_leader, values: 1x30}
  - {series: muster_backup_timestamp_seconds, values: _x26 7x4}
  promql_expr_test:
  - expr: count by (alertname) (ALERTS{alertstate="firing"})
    eval_time: 125m
    exp_samples:
    - {labels: '{alertname="MusterBackupsNotScheduled"}', value: 1}
  - {expr: ALERTS, eval_time: 135m, exp_samples: []}

- name: a change of leader does not restart the wait of an alert
  interval: 1m
  input_series:
  - {series: 'muster_member_in_contact{instance="a",member="paris"}', values: 0x5 stale}
  - {series: 'muster_member_in_contact{instance="b",member="paris"}', values: _x6 0x6}
  alert_rule_test:
  - alertname: MusterMemberOutOfContact
    eval_time: 11m
    exp_alerts:
    - exp_labels: {member: paris, severity: warning}
      exp_annotations:
        summary: Member paris is out of contact.
        runbook: Run `muster describe cluster paris`, and read its agent's log.

- name: a hub whose replicas are all down has no leader
  interval: 1m
  input_series:
  - {series: 'up{job="muster-hub",instance="a"}', values: 0x3}
  promql_expr_test:
  - expr: count by (alertname) (ALERTS{alertstate="firing"})
    eval_time: 3m
    exp_samples:
    - {labels: '{alertname="MusterNoLeader"}', value: 1}
