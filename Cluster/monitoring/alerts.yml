# Alerts for Holdfast. `critical` should wake somebody; `warning` can wait for the morning.
# Test a change with: promtool test rules alerts-test.yml
groups:
  - name: holdfast
    rules:
      # A dead node has no metrics. So the first three rules begin with `up`, which Prometheus writes itself.
      - alert: HoldfastNotScraped
        expr: absent(up{job=~"holdfast.*"})
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: Prometheus has no job whose name begins with holdfast, so it cannot see a dead node.

      - alert: HoldfastNodeDown
        expr: up{job=~"holdfast.*"} == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} is down, or refuses the token of Prometheus."
          command: holdfast status

      - alert: HoldfastNoLeader
        expr: count by (job, site) (up{job=~"holdfast.*"}) unless on (job, site) holdfast_is_leader == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The site has no leader that answers. It has lost its quorum, or all its nodes.
          command: holdfast status

      # The standby tells this, so it also works if Prometheus sees only the standby.
      - alert: HoldfastPrimaryDown
        expr: |
          max by (job, site) (
            holdfast_condition{id="site-silent"} == 1 and on (job, instance) holdfast_site_role{role="standby"} == 1
          )
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The primary site does not answer its standby. If it is lost, promote the standby.
          command: holdfast site status

      # 60 is the goal in seconds. Write your own here.
      - alert: HoldfastRecoveryPointBeyondGoal
        expr: max by (job, site) (holdfast_site_recovery_point_seconds) > 60
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: A failover would lose the writes of the last {{ $value | humanizeDuration }}.
          command: holdfast site status

      # Only the standby's leader knows the recovery point. The other nodes say -1.
      - alert: HoldfastRecoveryPointUnknown
        expr: |
          max by (job, site) (
            holdfast_site_recovery_point_seconds and on (job, instance) holdfast_site_role{role="standby"} == 1
          ) < 0
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: Nobody knows how much a failover would lose, because the standby has not caught up.
          command: holdfast site status

      # Three days fit the default schedule. Only the primary makes backups.
      - alert: HoldfastProvenBackupOld
        expr: |
          max by (job, site, repository) (
            holdfast_backup_proven_age_seconds{level="existence"}
              unless on (job, instance) holdfast_site_role{role=~"standby|fenced"} == 1
          ) > 3 * 86400
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: The newest proven backup in {{ $labels.repository }} is {{ $value | humanizeDuration }} old.
          command: holdfast backup list

      - alert: HoldfastNoProvenBackup
        expr: |
          max by (job, site, repository) (
            holdfast_backup_proven_age_seconds{level="existence"}
              unless on (job, instance) holdfast_site_role{role=~"standby|fenced"} == 1
          ) < 0
        for: 2h
        labels: {severity: critical}
        annotations:
          summary: No backup in {{ $labels.repository }} is proven.
          command: holdfast backup list

      # The label `instance` is dropped, so that a change of leader does not begin the wait anew.
      - alert: HoldfastCriticalCondition
        expr: max by (job, site, id) (holdfast_condition{severity="critical", id!="site-silent"}) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The site has the condition {{ $labels.id }}. See Docs/Operations/Conditions.md#{{ $labels.id }}
          command: holdfast status

      - alert: HoldfastReleaseInTrouble
        expr: max by (job, site, id) (holdfast_condition{id=~"followers-.*|rollout-failed"}) == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: Followers fail or lag, or a rollout has failed. See Docs/Operations/Conditions.md#{{ $labels.id }}
          command: holdfast status

      - alert: HoldfastWarningCondition
        expr: max by (job, site, id) (holdfast_condition{severity="warning", id!~"followers-.*|rollout-failed"}) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The site has the condition {{ $labels.id }}. See Docs/Operations/Conditions.md#{{ $labels.id }}
          command: holdfast status

      - alert: HoldfastLeadersKeepChanging
        expr: max by (job, site) (increase(holdfast_leader_changes_total[15m])) >= 4
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The leader has changed four times or more in 15 minutes. Check the disks and the network.
          command: holdfast events --since 1h

      - alert: HoldfastDiskSlow
        expr: histogram_quantile(0.99, rate(holdfast_log_fsync_seconds_bucket[5m])) > 0.5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: More than 1 % of the fsyncs of {{ $labels.instance }} take over half a second. Check its disk.
          command: holdfast status

      - alert: HoldfastDiskLow
        expr: holdfast_disk_free_bytes / holdfast_disk_size_bytes < 0.15
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Less than 15 % of the disk of {{ $labels.instance }} is free.
          command: holdfast model list
