# Unit tests for rules.yml. Run: promtool test rules rules-test.yml
#
# Each test has series for a node that must trigger the alert ("bad") and for one that must not ("good").
rule_files:
  - rules.yml

tests:
  - name: ConclaveNodeDown
    interval: 1m
    input_series:
      - {series: 'up{job="conclave",instance="bad"}', values: 0x30}
      - {series: 'up{job="conclave",instance="good"}', values: 0 1x29}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="ConclaveNodeDown",instance="bad"}', value: 1}]
  - name: ConclaveSealed
    interval: 1m
    input_series:
      - {series: 'conclave_sealed{instance="bad"}', values: 1x30}
      - {series: 'conclave_sealed{instance="good"}', values: 0x29 1}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="ConclaveSealed",instance="bad"}', value: 1}]
  - name: ConclaveUnhealthy
    interval: 1m
    input_series:
      - {series: 'conclave_health_problems{instance="one",check="bad"}', values: 1x30}
      - {series: 'conclave_health_problems{instance="two",check="bad"}', values: 1x30}
      - {series: 'conclave_health_problems{instance="one",check="good"}', values: 0x28 1 1}
    promql_expr_test:
      - expr: count by (alertname, check) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="ConclaveUnhealthy",check="bad"}', value: 1}]
  - name: ConclaveRootCertificateExpires
    interval: 1m
    input_series:
      - {series: 'conclave_health_warnings{job="bad",check="root-certificate"}', values: 1x30}
      - {series: 'conclave_health_warnings{job="good",check="root-certificate"}', values: 0x30}
      - {series: 'conclave_health_warnings{job="good",check="voters"}', values: 1x30}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="ConclaveRootCertificateExpires",job="bad"}', value: 1}]
  - name: ConclaveClientCertificateExpires
    interval: 1m
    input_series:
      - {series: 'conclave_health_warnings{job="bad",check="client-certificate"}', values: 1x30}
      - {series: 'conclave_health_warnings{job="good",check="client-certificate"}', values: 0x28 1 1}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="ConclaveClientCertificateExpires",job="bad"}', value: 1}]
  - name: ConclaveCertificateNeedsRenewal
    interval: 1m
    input_series:
      - {series: 'conclave_health_warnings{job="bad",check="certificate"}', values: 1x30}
      - {series: 'conclave_health_warnings{job="good",check="certificate"}', values: 0x28 1 1}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="ConclaveCertificateNeedsRenewal",job="bad"}', value: 1}]
  - name: ConclaveReviewCredentialExpires
    interval: 1m
    input_series:
      - {series: 'conclave_health_warnings{job="bad",check="review-credential"}', values: 1x30}
      - {series: 'conclave_health_warnings{job="good",check="review-credential"}', values: 0x28 1 1}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="ConclaveReviewCredentialExpires",job="bad"}', value: 1}]
  - name: ConclaveSecretsExpiring
    interval: 1m
    input_series:
      - {series: 'conclave_health_warnings{job="bad",check="secret-expiry"}', values: 1x30}
      - {series: 'conclave_health_warnings{job="good",check="secret-expiry"}', values: 0x28 1 1}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="ConclaveSecretsExpiring",job="bad"}', value: 1}]
  - name: ConclaveSecretKeyUnusable
    interval: 1m
    input_series:
      - {series: 'conclave_health_warnings{job="bad",check="secret-key"}', values: 1x30}
      - {series: 'conclave_health_warnings{job="good",check="secret-key"}', values: 0x28 1 1}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="ConclaveSecretKeyUnusable",job="bad"}', value: 1}]
  - name: ConclaveProviderKeysUnavailable
    interval: 1m
    input_series:
      - {series: 'conclave_health_warnings{job="bad",check="identity-provider"}', values: 1x30}
      - {series: 'conclave_health_warnings{job="good",check="identity-provider"}', values: 0x28 1 1}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="ConclaveProviderKeysUnavailable",job="bad"}', value: 1}]
  - name: ConclaveNoQuorum
    interval: 1m
    input_series:
      - {series: 'conclave_raft_quorum{instance="bad"}', values: 0x30}
      - {series: 'conclave_raft_quorum{instance="good"}', values: 1x30}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="ConclaveNoQuorum",instance="bad"}', value: 1}]
  - name: ConclavePeerUnreachable
    interval: 1m
    input_series:
      - {series: 'conclave_peer_up{peer="2",instance="bad"}', values: 0x30}
      - {series: 'conclave_peer_up{peer="2",instance="good"}', values: 1x27 0x2}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="ConclavePeerUnreachable",instance="bad"}', value: 1}]
  - name: ConclaveNodeBehind
    interval: 1m
    input_series:
      - {series: 'conclave_raft_committed_index{job="conclave",instance="bad"}', values: 5x30}
      - {series: 'conclave_raft_committed_index{job="conclave",instance="good"}', values: 200000x30}
      - {series: 'conclave_raft_applied_index{job="conclave",instance="bad"}', values: 5x30}
      - {series: 'conclave_raft_applied_index{job="conclave",instance="good"}', values: 199000x30}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="ConclaveNodeBehind",instance="bad"}', value: 1}]
  - name: ConclaveManyElections
    interval: 1m
    input_series:
      - {series: 'conclave_raft_term{instance="bad"}', values: 1+1x30}
      - {series: 'conclave_raft_term{instance="good"}', values: 1x27 2 3 4}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="ConclaveManyElections",instance="bad"}', value: 1}]
  - name: ConclaveStatesDiffer
    interval: 1m
    input_series:
      - {series: 'conclave_raft_differing_members{instance="bad"}', values: 1x30}
      - {series: 'conclave_raft_differing_members{instance="good"}', values: 0x30}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="ConclaveStatesDiffer",instance="bad"}', value: 1}]
  - name: ConclaveRequestsFail
    interval: 1m
    input_series:
      - {series: 'conclave_requests_failed_total{instance="bad"}', values: 0+20x30}
      - {series: 'conclave_requests_failed_total{instance="good"}', values: 0+5x30}
      - {series: 'conclave_requests_total{code="OK",instance="bad"}', values: 0+1000x30}
      - {series: 'conclave_requests_total{code="OK",instance="good"}', values: 0+1000x30}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="ConclaveRequestsFail",instance="bad"}', value: 1}]
  - name: ConclaveSlowReads
    interval: 1m
    input_series:
      - series: 'conclave_request_duration_seconds_bucket{operation="GetSecretValue",le="0.25",instance="bad"}'
        values: 0+90x30
      - series: 'conclave_request_duration_seconds_bucket{operation="GetSecretValue",le="0.25",instance="good"}'
        values: 0+100x30
      - series: 'conclave_request_duration_seconds_bucket{operation="GetSecretValue",le="1",instance="bad"}'
        values: 0+100x30
      - series: 'conclave_request_duration_seconds_bucket{operation="GetSecretValue",le="1",instance="good"}'
        values: 0+100x30
      - series: 'conclave_request_duration_seconds_bucket{operation="GetSecretValue",le="+Inf",instance="bad"}'
        values: 0+100x30
      - series: 'conclave_request_duration_seconds_bucket{operation="GetSecretValue",le="+Inf",instance="good"}'
        values: 0+100x30
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="ConclaveSlowReads",instance="bad"}', value: 1}]
  - name: ConclaveSlowDisk
    interval: 1m
    input_series:
      - {series: 'conclave_disk_sync_duration_seconds_bucket{le="0.1",instance="bad"}', values: 0+90x30}
      - {series: 'conclave_disk_sync_duration_seconds_bucket{le="0.1",instance="good"}', values: 0+100x30}
      - {series: 'conclave_disk_sync_duration_seconds_bucket{le="1",instance="bad"}', values: 0+100x30}
      - {series: 'conclave_disk_sync_duration_seconds_bucket{le="1",instance="good"}', values: 0+100x30}
      - {series: 'conclave_disk_sync_duration_seconds_bucket{le="+Inf",instance="bad"}', values: 0+100x30}
      - {series: 'conclave_disk_sync_duration_seconds_bucket{le="+Inf",instance="good"}', values: 0+100x30}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="ConclaveSlowDisk",instance="bad"}', value: 1}]
  - name: ConclaveDiskFills
    interval: 1m
    input_series:
      - {series: 'conclave_disk_free_bytes{instance="bad"}', values: 1000000000x30}
      - {series: 'conclave_disk_free_bytes{instance="good"}', values: 3000000000x30}
      - {series: 'conclave_disk_size_bytes{instance="bad"}', values: 10000000000x30}
      - {series: 'conclave_disk_size_bytes{instance="good"}', values: 10000000000x30}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="ConclaveDiskFills",instance="bad"}', value: 1}]
  - name: ConclaveStorageQuotaAlmostFull
    interval: 1m
    input_series:
      - {series: 'conclave_stored_bytes{instance="bad"}', values: 810x30}
      - {series: 'conclave_stored_bytes{instance="good"}', values: 790x30}
      - {series: 'conclave_stored_quota_bytes{instance="bad"}', values: 1000x30}
      - {series: 'conclave_stored_quota_bytes{instance="good"}', values: 1000x30}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="ConclaveStorageQuotaAlmostFull",instance="bad"}', value: 1}]
  - name: ConclaveNodeAlmostFull
    interval: 1m
    input_series:
      - {series: 'conclave_capacity_used{resource="watches",instance="bad"}', values: 810x30}
      - {series: 'conclave_capacity_used{resource="watches",instance="good"}', values: 790x30}
      - {series: 'conclave_capacity_limit{resource="watches",instance="bad"}', values: 1000x30}
      - {series: 'conclave_capacity_limit{resource="watches",instance="good"}', values: 1000x30}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="ConclaveNodeAlmostFull",instance="bad"}', value: 1}]
  - name: ConclaveOverloaded
    interval: 1m
    input_series:
      - {series: 'conclave_overloaded{instance="bad"}', values: 1x30}
      - {series: 'conclave_overloaded{instance="good"}', values: 0x27 1x2}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="ConclaveOverloaded",instance="bad"}', value: 1}]
  - name: ConclaveClocksDiffer
    interval: 1m
    input_series:
      - {series: 'conclave_peer_clock_offset_seconds{peer="2",instance="bad"}', values: -3x30}
      - {series: 'conclave_peer_clock_offset_seconds{peer="2",instance="good"}', values: 0.2x30}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="ConclaveClocksDiffer",instance="bad"}', value: 1}]
  - name: ConclaveCertificateEnds
    interval: 1m
    input_series:
      - {series: 'conclave_certificate_end_timestamp_seconds{certificate="node",instance="bad"}', values: 1100000x30}
      - {series: 'conclave_certificate_end_timestamp_seconds{certificate="node",instance="good"}', values: 1300000x30}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="ConclaveCertificateEnds",instance="bad"}', value: 1}]
  - name: ConclaveCertificateFileUnusable
    interval: 1m
    input_series:
      - {series: 'conclave_tls_reload_failed{instance="bad"}', values: 1x30}
      - {series: 'conclave_tls_reload_failed{instance="good"}', values: 0x29 1}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="ConclaveCertificateFileUnusable",instance="bad"}', value: 1}]
  - name: ConclaveRotationFailed
    interval: 1m
    input_series:
      - {series: 'conclave_rotation_total{result="failed",instance="bad"}', values: 0x20 1x9}
      - {series: 'conclave_rotation_total{result="failed",instance="good"}', values: 4x30}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="ConclaveRotationFailed",instance="bad"}', value: 1}]
  - name: ConclaveBackupOverdue
    interval: 1m
    input_series:
      - {series: 'conclave_backup_overdue{instance="bad"}', values: 1x30}
      - {series: 'conclave_backup_overdue{instance="good"}', values: 0x30}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="ConclaveBackupOverdue",instance="bad"}', value: 1}]
  - name: ConclaveAuditUnavailable
    interval: 1m
    input_series:
      - {series: 'conclave_audit_ready{instance="bad"}', values: 0x30}
      - {series: 'conclave_audit_ready{instance="good"}', values: 1x30}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="ConclaveAuditUnavailable",instance="bad"}', value: 1}]
  - name: ConclaveAuditRetentionShrinks
    interval: 1m
    input_series:
      - {series: 'conclave_health_warnings{job="bad",check="audit-retention"}', values: 1x30}
      - {series: 'conclave_health_warnings{job="good",check="audit-retention"}', values: 0x30}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="ConclaveAuditRetentionShrinks",job="bad"}', value: 1}]
  - name: ConclaveAuditRecordsEvicted
    interval: 1m
    input_series:
      - {series: 'conclave_audit_evicted_records{instance="bad"}', values: 0x20 500x10}
      - {series: 'conclave_audit_evicted_records{instance="good"}', values: 0x30}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="ConclaveAuditRecordsEvicted",instance="bad"}', value: 1}]
  - name: ConclaveAuditSinkBehind
    interval: 1m
    input_series:
      - {series: 'conclave_audit_sink_lag_records{sink="syslog",instance="bad"}', values: 0+600x30}
      - {series: 'conclave_audit_sink_lag_records{sink="syslog",instance="good"}', values: 5x30}
      - {series: 'conclave_audit_records_total{instance="bad"}', values: 0+600x30}
      - {series: 'conclave_audit_records_total{instance="good"}', values: 0+600x30}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="ConclaveAuditSinkBehind",instance="bad"}', value: 1}]
  - name: ConclaveAuditSinkSkippedRecords
    interval: 1m
    input_series:
      - {series: 'conclave_audit_sink_skipped_records_total{sink="https",instance="bad"}', values: 0x80 1x10}
      - {series: 'conclave_audit_sink_skipped_records_total{sink="https",instance="new"}', values: _x80 1x10}
      - {series: 'conclave_audit_sink_skipped_records_total{sink="https",instance="good"}', values: 3x90}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 90m
        exp_samples:
          - {labels: '{alertname="ConclaveAuditSinkSkippedRecords",instance="bad"}', value: 1}
          - {labels: '{alertname="ConclaveAuditSinkSkippedRecords",instance="new"}', value: 1}
  - name: ConclaveAccessDenied
    interval: 1m
    input_series:
      - {series: 'conclave_requests_denied_total{instance="bad"}', values: 0x28 1 1}
      - {series: 'conclave_requests_denied_total{instance="good"}', values: 7x30}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="ConclaveAccessDenied",instance="bad"}', value: 1}]
  - name: ConclaveAuthenticationsFail
    interval: 1m
    input_series:
      - {series: 'conclave_requests_unauthenticated_total{instance="bad"}', values: 0+120x30}
      - {series: 'conclave_requests_unauthenticated_total{instance="good"}', values: 0+30x30}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="ConclaveAuthenticationsFail",instance="bad"}', value: 1}]
  - name: ConclaveKeysMayBeSwapped
    interval: 1m
    input_series:
      - {series: 'conclave_key_memory_unlocked_bytes{instance="bad"}', values: 4096x30}
      - {series: 'conclave_key_memory_unlocked_bytes{instance="good"}', values: 0x30}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="ConclaveKeysMayBeSwapped",instance="bad"}', value: 1}]
  - name: ConclaveBarrierTermOverdue
    interval: 1m
    input_series:
      - {series: 'conclave_barrier_term_overdue{instance="bad"}', values: 1x30}
      - {series: 'conclave_barrier_term_overdue{instance="good"}', values: 0x30}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="ConclaveBarrierTermOverdue",instance="bad"}', value: 1}]
