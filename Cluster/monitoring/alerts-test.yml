# Each rule has a time at which it is silent, and one at which it fires. Run: promtool test rules alerts-test.yml
# "1x9 0x20" is 1 in minutes 0 to 9, and then 0. "stale" is what becomes of the metrics of a dead node.
rule_files:
  - alerts.yml
evaluation_interval: 1m

tests:
  - name: the job is gone
    interval: 1m
    input_series:
      - series: 'up{job="holdfast", site="east", instance="a"}'
        values: 1x9 stale
    alert_rule_test:
      - {alertname: HoldfastNotScraped, eval_time: 9m, exp_alerts: []}
      - alertname: HoldfastNotScraped
        eval_time: 16m
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: Prometheus has no job whose name begins with holdfast, so it cannot see a dead node.

  - name: a node restarts, and later dies
    interval: 1m
    input_series:
      - series: 'up{job="holdfast", site="east", instance="a"}'
        values: 1x3 0 1x4 0x9
      - series: 'up{job="holdfast", site="east", instance="b"}'
        values: 1x19
    alert_rule_test:
      - {alertname: HoldfastNodeDown, eval_time: 4m, exp_alerts: []}
      - {alertname: HoldfastNodeDown, eval_time: 9m, exp_alerts: []}
      - alertname: HoldfastNodeDown
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: critical, job: holdfast, site: east, instance: a}
            exp_annotations:
              summary: a is down, or refuses the token of Prometheus.
              command: holdfast status

  - name: the whole primary site dies, and the standby has a leader
    interval: 1m
    input_series:
      - series: 'up{job="holdfast", site="east", instance="a"}'
        values: 1x9 0x9
      - series: 'holdfast_is_leader{job="holdfast", site="east", instance="a"}'
        values: 1x9 stale
      - series: 'up{job="holdfast", site="west", instance="b"}'
        values: 1x19
      - series: 'holdfast_is_leader{job="holdfast", site="west", instance="b"}'
        values: 1x19
      - series: 'holdfast_site_role{job="holdfast", site="west", instance="b", role="standby"}'
        values: 1x19
      - series: 'holdfast_condition{job="holdfast", site="west", instance="b", id="site-silent", severity="critical"}'
        values: 0x9 1x9
    alert_rule_test:
      - {alertname: HoldfastNoLeader, eval_time: 9m, exp_alerts: []}
      - alertname: HoldfastNoLeader
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: critical, job: holdfast, site: east}
            exp_annotations:
              summary: The site has no leader that answers. It has lost its quorum, or all its nodes.
              command: holdfast status
      - {alertname: HoldfastPrimaryDown, eval_time: 9m, exp_alerts: []}
      - {alertname: HoldfastCriticalCondition, eval_time: 11m, exp_alerts: []}
      - alertname: HoldfastPrimaryDown
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: critical, job: holdfast, site: west}
            exp_annotations:
              summary: The primary site does not answer its standby. If it is lost, promote the standby.
              command: holdfast site status

  - name: a silent standby is a warning, and no dead primary
    interval: 1m
    input_series:
      - series: 'holdfast_site_role{job="holdfast", site="east", instance="a", role="standby"}'
        values: 0x19
      - series: 'holdfast_condition{job="holdfast", site="east", instance="a", id="site-silent", severity="warning"}'
        values: 0x9 1x9
    alert_rule_test:
      - {alertname: HoldfastWarningCondition, eval_time: 9m, exp_alerts: []}
      - {alertname: HoldfastWarningCondition, eval_time: 14m, exp_alerts: []}
      - alertname: HoldfastWarningCondition
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, job: holdfast, site: east, id: site-silent}
            exp_annotations:
              summary: The site has the condition site-silent. See Docs/Operations/Conditions.md#site-silent
              command: holdfast status
      - {alertname: HoldfastPrimaryDown, eval_time: 15m, exp_alerts: []}

  - name: followers refuse a version
    interval: 1m
    input_series:
      - series: 'holdfast_condition{job="holdfast", site="east", instance="a", id="followers-failing", severity="warning"}'
        values: 0x4 1x14
    alert_rule_test:
      - {alertname: HoldfastReleaseInTrouble, eval_time: 5m, exp_alerts: []}
      - alertname: HoldfastReleaseInTrouble
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: warning, job: holdfast, site: east, id: followers-failing}
            exp_annotations:
              summary: Followers fail or lag, or a rollout has failed. See Docs/Operations/Conditions.md#followers-failing
              command: holdfast status
      - {alertname: HoldfastWarningCondition, eval_time: 15m, exp_alerts: []}

  - name: the standby falls behind, and then its new leader knows nothing
    interval: 1m
    input_series:
      - series: 'holdfast_site_recovery_point_seconds{job="holdfast", site="west", instance="a"}'
        values: 2x9 90x4 -1x14
      - series: 'holdfast_site_recovery_point_seconds{job="holdfast", site="west", instance="b"}'
        values: -1x29
      - series: 'holdfast_site_recovery_point_seconds{job="holdfast", site="east", instance="c"}'
        values: -1x29
      - series: 'holdfast_site_role{job="holdfast", site="west", instance="a", role="standby"}'
        values: 1x29
      - series: 'holdfast_site_role{job="holdfast", site="west", instance="b", role="standby"}'
        values: 1x29
      - series: 'holdfast_site_role{job="holdfast", site="east", instance="c", role="standby"}'
        values: 0x29
    alert_rule_test:
      - {alertname: HoldfastRecoveryPointBeyondGoal, eval_time: 9m, exp_alerts: []}
      - alertname: HoldfastRecoveryPointBeyondGoal
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: critical, job: holdfast, site: west}
            exp_annotations:
              summary: A failover would lose the writes of the last 1m 30s.
              command: holdfast site status
      - {alertname: HoldfastRecoveryPointUnknown, eval_time: 14m, exp_alerts: []}
      - alertname: HoldfastRecoveryPointUnknown
        eval_time: 25m
        exp_alerts:
          - exp_labels: {severity: critical, job: holdfast, site: west}
            exp_annotations:
              summary: Nobody knows how much a failover would lose, because the standby has not caught up.
              command: holdfast site status

  - name: the backups of the primary grow old, and those of the standby do not count
    interval: 1m
    input_series:
      - series: 'holdfast_backup_proven_age_seconds{job="holdfast", site="east", instance="a", repository="main", level="existence"}'
        values: 3600x9 345600x9
      - series: 'holdfast_backup_proven_age_seconds{job="holdfast", site="east", instance="a", repository="main", level="drill"}'
        values: 999999x19
      - series: 'holdfast_backup_proven_age_seconds{job="holdfast", site="west", instance="b", repository="main", level="existence"}'
        values: 999999x19
      - series: 'holdfast_site_role{job="holdfast", site="west", instance="b", role="standby"}'
        values: 1x19
    alert_rule_test:
      - {alertname: HoldfastProvenBackupOld, eval_time: 9m, exp_alerts: []}
      - alertname: HoldfastProvenBackupOld
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: critical, job: holdfast, site: east, repository: main}
            exp_annotations:
              summary: The newest proven backup in main is 4d 0h 0m 0s old.
              command: holdfast backup list

  - name: a repository never gets a proven backup
    interval: 1m
    input_series:
      - series: 'holdfast_backup_proven_age_seconds{job="holdfast", site="east", instance="a", repository="main", level="existence"}'
        values: -1x130
      - series: 'holdfast_backup_proven_age_seconds{job="holdfast", site="east", instance="a", repository="good", level="existence"}'
        values: -1x60 60x70
    alert_rule_test:
      - {alertname: HoldfastNoProvenBackup, eval_time: 119m, exp_alerts: []}
      - alertname: HoldfastNoProvenBackup
        eval_time: 2h
        exp_alerts:
          - exp_labels: {severity: critical, job: holdfast, site: east, repository: main}
            exp_annotations:
              summary: No backup in main is proven.
              command: holdfast backup list

  - name: a critical condition outlasts a change of leader
    interval: 1m
    input_series:
      - series: 'holdfast_condition{job="holdfast", site="east", instance="a", id="version-lost", severity="critical"}'
        values: 0x9 1 0x8
      - series: 'holdfast_condition{job="holdfast", site="east", instance="b", id="version-lost", severity="critical"}'
        values: 0x10 1x8
    alert_rule_test:
      - {alertname: HoldfastCriticalCondition, eval_time: 9m, exp_alerts: []}
      - alertname: HoldfastCriticalCondition
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: critical, job: holdfast, site: east, id: version-lost}
            exp_annotations:
              summary: The site has the condition version-lost. See Docs/Operations/Conditions.md#version-lost
              command: holdfast status

  - name: three restarts are no alarm, but an election each minute is
    interval: 1m
    input_series:
      - series: 'holdfast_leader_changes_total{job="holdfast", site="east", instance="a"}'
        values: 1x9 2 3 4x17 5+1x15
    alert_rule_test:
      - {alertname: HoldfastLeadersKeepChanging, eval_time: 20m, exp_alerts: []}
      - alertname: HoldfastLeadersKeepChanging
        eval_time: 45m
        exp_alerts:
          - exp_labels: {severity: warning, job: holdfast, site: east}
            exp_annotations:
              summary: The leader has changed four times or more in 15 minutes. Check the disks and the network.
              command: holdfast events --since 1h

  - name: a disk turns slow
    interval: 1m
    input_series:
      - series: 'holdfast_log_fsync_seconds_bucket{job="holdfast", site="east", instance="a", le="0.5"}'
        values: 0+100x20 2090+90x19
      - series: 'holdfast_log_fsync_seconds_bucket{job="holdfast", site="east", instance="a", le="1"}'
        values: 0+100x40
      - series: 'holdfast_log_fsync_seconds_bucket{job="holdfast", site="east", instance="a", le="+Inf"}'
        values: 0+100x40
    alert_rule_test:
      - {alertname: HoldfastDiskSlow, eval_time: 20m, exp_alerts: []}
      - alertname: HoldfastDiskSlow
        eval_time: 35m
        exp_alerts:
          - exp_labels: {severity: warning, job: holdfast, site: east, instance: a}
            exp_annotations:
              summary: More than 1 % of the fsyncs of a take over half a second. Check its disk.
              command: holdfast status

  - name: a disk fills
    interval: 1m
    input_series:
      - series: 'holdfast_disk_free_bytes{job="holdfast", site="east", instance="a"}'
        values: 16x14 14x14
      - series: 'holdfast_disk_size_bytes{job="holdfast", site="east", instance="a"}'
        values: 100x29
    alert_rule_test:
      - {alertname: HoldfastDiskLow, eval_time: 14m, exp_alerts: []}
      - alertname: HoldfastDiskLow
        eval_time: 25m
        exp_alerts:
          - exp_labels: {severity: warning, job: holdfast, site: east, instance: a}
            exp_annotations:
              summary: Less than 15 % of the disk of a is free.
              command: holdfast model list
