# Alert rules for one hub. Test them with `promtool test rules alerts_test.yaml`.
# Rules on the fleet aggregate the label `instance` away, so that a change of leader does not restart their wait.
groups:
- name: muster-hub
  rules:
  - alert: MusterReplicaDown
    expr: up{job="muster-hub"} == 0
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: "Replica {{ $labels.instance }} does not answer."
      runbook: "Read its log and check its disk. `muster replicas` shows the others."
  - alert: MusterNoLeader
    expr: max(muster_raft_is_leader) == 0 or max(up{job="muster-hub"}) == 0
    for: 1m
    labels: {severity: critical}
    annotations:
      summary: "The hub has no leader, so no job starts."
      runbook: "Start a majority of the hub replicas, and check their raft ports and clocks."
  - alert: MusterLeaderChangesOften
    expr: max(changes(muster_raft_term[15m])) > 3
    labels: {severity: warning}
    annotations:
      summary: "The hub has had more than three elections in 15 minutes."
      runbook: "Check the hub replicas' CPU, disks and network."
  - alert: MusterReplicaLags
    expr: muster_raft_applied_index < scalar(max(muster_raft_applied_index offset 2m))
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: "Replica {{ $labels.instance }} is more than two minutes behind."
      runbook: "Check its disk and network. `muster replicas` shows its progress."
  - alert: MusterCommitsSlow
    expr: histogram_quantile(0.99, sum by (le) (rate(muster_commit_duration_seconds_bucket[5m]))) > 1
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: "One commit in a hundred takes more than a second."
      runbook: "Check the latency of the hub replicas' disks, and of the network between them."
  - alert: MusterApiErrors
    expr: sum(rate(muster_api_requests_total{code=~"5.."}[5m])) / sum(rate(muster_api_requests_total[5m])) > 0.05
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: "{{ $value | humanizePercentage }} of the API's requests fail."
      runbook: "Read the hub replicas' logs. 503 usually means no leader, and 507 a full store."
  - alert: MusterRequestsRefused
    expr: sum(rate(muster_requests_denied_total[5m])) + sum(rate(muster_requests_without_identity_total[5m])) > 1
    for: 15m
    labels: {severity: info}
    annotations:
      summary: "Clients keep sending requests without rights or credentials."
      runbook: "`muster audit tail` shows the denied users."
  - alert: MusterDiskLow
    expr: |-
      muster_disk_available_bytes / muster_disk_size_bytes < 0.1
      or (muster_disk_available_bytes / muster_disk_size_bytes and on (instance) muster_supply_low{kind="disk"} == 1)
    for: 1m
    labels: {severity: critical}
    annotations:
      summary: "Replica {{ $labels.instance }} has {{ $value | humanizePercentage }} of its disk left."
      runbook: "Enlarge the disk, or remove datasets and outputs. A replica takes no files below store.reserveMib, and stops when it cannot write its log."
  - alert: MusterClockOff
    expr: muster_clock_off_seconds > 2
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: "The clock of replica {{ $labels.instance }} is off, so it does not lead."
      runbook: "Correct its clock."
  - alert: MusterStoreFull
    expr: sum(increase(muster_store_refusals_total[15m])) > 0
    labels: {severity: warning}
    annotations:
      summary: "The file store has refused uploads for lack of room."
      runbook: "Free room with `muster store`, or raise store.maxMib or store.namespaceMib."
  - alert: MusterStoreIncomplete
    expr: muster_store_incomplete_trees > 0
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: "Replica {{ $labels.instance }} lacks stored files, and cannot fetch them."
      runbook: "Check its free space, the other hub replicas and the bucket."
  - alert: MusterFilesUnreadable
    expr: max by (namespace, tree, contents) (muster_store_unreadable_tree) > 0
    for: 5m
    labels: {severity: critical}
    annotations:
      summary: "Stored files of {{ $labels.namespace }} cannot be read: {{ $labels.contents }}."
      runbook: "Start the hub replicas that are down. Else send the files again, or remove them with `muster store`."
  - alert: MusterStoreBucketDown
    expr: muster_store_bucket_up == 0
    for: 5m
    labels: {severity: critical}
    annotations:
      summary: "Replica {{ $labels.instance }} cannot use the store's bucket."
      runbook: "`muster status` shows the bucket's error. Check the network and the credentials."
  - alert: MusterSeriesOmitted
    expr: max(muster_metrics_omitted_series) > 0
    for: 15m
    labels: {severity: info}
    annotations:
      summary: "A metric has passed its limit of series, so sums over it are too low."
      runbook: "Delete unused namespaces, queues, Budgets or Notifiers."
  # These rules take the minimum, because a replica may not have seen the certificate that replaced an old one.
  - alert: MusterCredentialExpires
    expr: |-
      min by (kind, namespace, name) (
        muster_supply_low{kind=~"admin-certificate|user-certificate|token|model-key"}
      ) == 1
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: "A credential of the kind {{ $labels.kind }} expires soon, or has expired."
      runbook: "`muster status` names its user, and the commands that replace or revoke it."
  - alert: MusterCertificateNotRenewed
    expr: |-
      min by (kind, namespace, name) (
        muster_supply_low{kind=~"gateway-certificate|gateway-tls|replica-certificate|member-certificate"}
      ) == 1
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: "The {{ $labels.kind }} of {{ $labels.name }} should have been renewed by now."
      runbook: "Check that its process runs and reaches the hub. `muster status` has the date and the remedy."
  - alert: MusterAuthorityExpires
    expr: |-
      min by (kind, namespace, name) (
        muster_supply_low{kind="authority"}
      ) == 1
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: "The hub's certificate authority expires within 90 days."
      runbook: "Run `muster ca rotate`, and give users and gateways new kubeconfigs."
  - alert: MusterPricesExpire
    expr: |-
      min by (kind, namespace, name) (
        muster_supply_low{kind="prices"}
      ) == 1
    for: 5m
    labels: {severity: info}
    annotations:
      summary: "Prices of PriceBook {{ $labels.name }} are stale, or will be soon."
      runbook: "Import a newer list with `muster prices import`, or check the feed."
  - alert: MusterBackupOld
    expr: |-
      min by (kind, namespace, name) (
        muster_supply_low{kind="backup"}
      ) == 1
    for: 5m
    labels: {severity: critical}
    annotations:
      summary: "The last scheduled backup is missing or incomplete."
      runbook: "`muster status` shows the failure. Run `muster backup` until it is corrected."
  - alert: MusterHubFills
    expr: |-
      min by (kind, namespace, name) (
        muster_supply_low{kind=~"store|pods"}
      ) == 1
    for: 1m
    labels: {severity: warning}
    annotations:
      summary: "The hub's limit on its {{ $labels.kind }} is 80 % used."
      runbook: "Free room with `muster store` or raise store.maxMib; or delete finished Pods."
  - alert: MusterBackupsNotScheduled
    expr: max(muster_raft_is_leader) == 1 unless count(muster_backup_timestamp_seconds)
    for: 2h
    labels: {severity: info}
    annotations:
      summary: "The hub takes no backups by itself."
      runbook: "Add `backups` to the configuration of every replica; see docs/operate/backup.md."
- name: muster-fleet
  rules:
  - alert: MusterMemberOutOfContact
    expr: max by (member) (muster_member_in_contact) == 0
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: "Member {{ $labels.member }} is out of contact."
      runbook: "Run `muster describe cluster {{ $labels.member }}`, and read its agent's log."
  - alert: MusterMemberClockDrifts
    expr: max(muster_members_clock_drift_alarms) > 0
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: "A member's clock drifts, so its jobs are not replaced on timeouts."
      runbook: "`muster get clusters` shows ClockDrift. Correct the clocks."
  - alert: MusterAgentDisconnected
    expr: max by (member) (muster_agent_connected) == 0
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: "The agent of {{ $labels.member }} has no session with the hub."
      runbook: "Read its log, and check its route to the agents port of every hub replica."
  - alert: MusterGpusUnmeasured
    expr: |-
      max by (member, model) (muster_gpus{state="unmeasured"}) > 0
      and max by (member, model) (muster_gpus{state=~"busy|idle"}) == 0
    for: 1h
    labels: {severity: info}
    annotations:
      summary: "No {{ $labels.model }} of {{ $labels.member }} has samples, so none is reclaimed."
      runbook: "Check the cluster's GPU exporter; docs/run/gpu-use.md lists the causes."
  - alert: MusterTransfersFail
    expr: sum(increase(muster_transfers_finished_total{result="failed"}[30m])) > 2
    labels: {severity: warning}
    annotations:
      summary: "Transfers of datasets keep failing."
      runbook: "`muster get transfers -A` and `muster events` show the reasons."
  - alert: MusterBurstPoolFails
    expr: max by (pool) (muster_burst_pool_failures) >= 3 or max by (pool) (muster_burst_pool_paused) == 1
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: "Burst pool {{ $labels.pool }} gets no members."
      runbook: "Run `muster burst why {{ $labels.pool }}`. A paused pool needs `muster burst resume`."
  - alert: MusterGameDayFailed
    expr: max by (game_day) (muster_game_day_failed) == 1
    labels: {severity: warning}
    annotations:
      summary: "The last run of game day {{ $labels.game_day }} has failed."
      runbook: "Run `muster gameday report {{ $labels.game_day }}`."
- name: muster-teams
  rules:
  - alert: MusterGpusIdle
    expr: |-
      sum by (namespace) (muster_team_gpus{state="idle"}) >= 1
      and sum by (namespace) (muster_team_gpus{state="idle"}) > sum by (namespace) (muster_team_gpus{state="busy"})
    for: 1h
    labels: {severity: warning}
    annotations:
      summary: "Most GPUs of {{ $labels.namespace }} have been idle for an hour."
      runbook: "`muster idle -n {{ $labels.namespace }}` lists the jobs. An IdlePolicy can reclaim them."
  - alert: MusterJobsWaitLong
    expr: max by (namespace) (muster_jobs_waiting_longest_seconds{reason!="Suspended"}) > 6 * 3600
    for: 5m
    labels: {severity: info}
    annotations:
      summary: "A job of {{ $labels.namespace }} has waited for {{ $value | humanizeDuration }}."
      runbook: "`muster queue -n {{ $labels.namespace }}` lists the jobs, and `muster why` names the smallest fix."
  - alert: MusterJobsCannotStart
    expr: sum by (namespace, reason) (muster_jobs_waiting{reason=~"Misconfigured|ExceedsMaxQuota|NoMatchingFlavor"}) > 0
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: "Jobs of {{ $labels.namespace }} cannot start: {{ $labels.reason }}."
      runbook: "`muster why` names the change to the job or its queue."
  - alert: MusterQuotaLow
    expr: |-
      min by (kind, namespace, name) (
        muster_supply_low{kind=~"store-quota|resource-quota|model-versions"}
      ) == 1
    for: 1m
    labels: {severity: info}
    annotations:
      summary: "{{ $labels.namespace }} uses 80 % of its {{ $labels.kind }}."
      runbook: "`muster status -n {{ $labels.namespace }}` names the limit and the remedy."
  - alert: MusterBudgetLow
    expr: |-
      max by (namespace, budget) (
        muster_budget_spent_dollars >= muster_budget_warning_dollars < muster_budget_limit_dollars
      )
    labels: {severity: info}
    annotations:
      summary: "Budget {{ $labels.budget }} of {{ $labels.namespace }} is low."
      runbook: "`muster get budgets -n {{ $labels.namespace }}` forecasts when it runs out."
  - alert: MusterBudgetExhausted
    expr: max by (namespace, budget) (muster_budget_spent_dollars >= muster_budget_limit_dollars)
    labels: {severity: warning}
    annotations:
      summary: "Budget {{ $labels.budget }} of {{ $labels.namespace }} is used up, so new jobs wait."
      runbook: "Check `muster cost -n {{ $labels.namespace }}`, and raise monthlyLimit if the spending is wanted."
  - alert: MusterNotificationsDropped
    expr: sum by (namespace, notifier) (increase(muster_notifications_total{result="dropped"}[15m])) > 0
    labels: {severity: warning}
    annotations:
      summary: "Notifier {{ $labels.notifier }} of {{ $labels.namespace }} drops messages."
      runbook: "`muster get notifiers -n {{ $labels.namespace }}` shows the last failure."
