# Prometheus alerting rules for a Conclave cluster. Each alert has a test in rules-test.yml.
groups:
  - name: conclave
    rules:
      - alert: ConclaveNodeDown
        expr: up{job="conclave"} == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: The node is down or unreachable. Restart or replace it.
          runbook_url: file:///usr/share/doc/conclave/manual.html#alert-ConclaveNodeDown
      - alert: ConclaveSealed
        expr: conclave_sealed == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: The node is sealed. Run conclave operator seal-status to see the cause.
          runbook_url: file:///usr/share/doc/conclave/manual.html#alert-ConclaveSealed
      - alert: ConclaveNoQuorum
        expr: conclave_raft_quorum == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The node has no quorum and cannot serve requests. Run conclave cluster status.
          runbook_url: file:///usr/share/doc/conclave/manual.html#alert-ConclaveNoQuorum
      - alert: ConclaveUnhealthy
        # Every node checks the whole cluster, so report each problem once.
        expr: max without (instance) (conclave_health_problems) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: The {{ $labels.check }} health check has found a problem. Run conclave cluster health for the fix.
          runbook_url: file:///usr/share/doc/conclave/manual.html#check-{{ $labels.check }}
      - alert: ConclavePeerUnreachable
        expr: conclave_peer_up == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Node {{ $labels.peer }} is unreachable from this node. Check the peer and the network.
          runbook_url: file:///usr/share/doc/conclave/manual.html#alert-ConclavePeerUnreachable
      - alert: ConclaveNodeBehind
        expr: >-
          max by (job) (conclave_raft_committed_index) - on (job) group_right () conclave_raft_applied_index > 100000
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The node is lagging far behind the cluster. Check its disk and network.
          runbook_url: file:///usr/share/doc/conclave/manual.html#alert-ConclaveNodeBehind
      - alert: ConclaveManyElections
        expr: changes(conclave_raft_term[15m]) > 3
        labels: {severity: warning}
        annotations:
          summary: Leader elections are frequent. Check for a slow disk or an unreliable network.
          runbook_url: file:///usr/share/doc/conclave/manual.html#alert-ConclaveManyElections
      - alert: ConclaveStatesDiffer
        expr: conclave_raft_differing_members > 0
        labels: {severity: critical}
        annotations:
          summary: The replicated state has diverged. Run conclave cluster digest to find the node that differs.
          runbook_url: file:///usr/share/doc/conclave/manual.html#alert-ConclaveStatesDiffer
      - alert: ConclaveRequestsFail
        expr: >-
          rate(conclave_requests_failed_total[5m]) > 0.01 * sum without (service, operation, code)
          (rate(conclave_requests_total[5m]))
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: More than 1% of requests are failing with server errors. Check the node's log.
          runbook_url: file:///usr/share/doc/conclave/manual.html#alert-ConclaveRequestsFail
      - alert: ConclaveSlowReads
        expr: >-
          histogram_quantile(0.99, rate(conclave_request_duration_seconds_bucket{operation="GetSecretValue"}[5m])) >
          0.25
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The p99 read latency is above 250 ms. Check CPU, disk and network.
          runbook_url: file:///usr/share/doc/conclave/manual.html#alert-ConclaveSlowReads
      - alert: ConclaveSlowDisk
        expr: histogram_quantile(0.99, rate(conclave_disk_sync_duration_seconds_bucket[5m])) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The p99 disk sync latency is above 100 ms, which delays both writes and reads.
          runbook_url: file:///usr/share/doc/conclave/manual.html#alert-ConclaveSlowDisk
      - alert: ConclaveDiskFills
        expr: >-
          conclave_disk_free_bytes < 0.2 * conclave_disk_size_bytes or conclave_disk_free_bytes < 256 * 1024 * 1024
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The node's disk is almost full. A node with a full disk cannot serve requests.
          runbook_url: file:///usr/share/doc/conclave/manual.html#alert-ConclaveDiskFills
      - alert: ConclaveStorageQuotaAlmostFull
        expr: >-
          conclave_stored_bytes >= 0.8 * conclave_stored_quota_bytes
          or conclave_largest_account_stored_bytes >= 0.8 * conclave_account_stored_quota_bytes
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The cluster or an account has used 80% of its quota on stored bytes. Writes fail at the quota.
          runbook_url: file:///usr/share/doc/conclave/manual.html#alert-ConclaveStorageQuotaAlmostFull
      - alert: ConclaveNodeAlmostFull
        expr: conclave_capacity_used >= 0.8 * conclave_capacity_limit
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The node has reached 80% of a limit on connections or watches. It refuses clients at the limit.
          runbook_url: file:///usr/share/doc/conclave/manual.html#alert-ConclaveNodeAlmostFull
      - alert: ConclaveOverloaded
        expr: conclave_overloaded == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The node delays or throttles requests. Give it more CPU, or let clients cache their secrets.
          runbook_url: file:///usr/share/doc/conclave/manual.html#alert-ConclaveOverloaded
      - alert: ConclaveClocksDiffer
        expr: abs(conclave_peer_clock_offset_seconds) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: >-
            Clock skew between this node and node {{ $labels.peer }} exceeds 1 s. Above 5 s, scheduled deletions and
            rotations are paused.
          runbook_url: file:///usr/share/doc/conclave/manual.html#alert-ConclaveClocksDiffer
      - alert: ConclaveCertificateEnds
        expr: conclave_certificate_end_timestamp_seconds - time() < 14 * 86400
        labels: {severity: warning}
        annotations:
          summary: The {{ $labels.certificate }} certificate expires within 14 days. Run conclave cluster certificates.
          runbook_url: file:///usr/share/doc/conclave/manual.html#alert-ConclaveCertificateEnds
      - alert: ConclaveRootCertificateExpires
        expr: max without (instance) (conclave_health_warnings{check="root-certificate"}) > 0
        labels: {severity: warning}
        annotations:
          summary: Root's client certificate expires soon. Run conclave cluster health for the fix.
          runbook_url: file:///usr/share/doc/conclave/manual.html#alert-ConclaveRootCertificateExpires
      - alert: ConclaveClientCertificateExpires
        expr: max without (instance) (conclave_health_warnings{check="client-certificate"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: A client certificate that is in use expires soon. Run conclave cluster certificates.
          runbook_url: file:///usr/share/doc/conclave/manual.html#alert-ConclaveClientCertificateExpires
      - alert: ConclaveCertificateNeedsRenewal
        expr: max without (instance) (conclave_health_warnings{check="certificate"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: A CA or a node's certificate needs renewal. Run conclave cluster health for the fix.
          runbook_url: file:///usr/share/doc/conclave/manual.html#alert-ConclaveCertificateNeedsRenewal
      - alert: ConclaveReviewCredentialExpires
        expr: max without (instance) (conclave_health_warnings{check="review-credential"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The credential for Kubernetes token review expires soon. Run conclave cluster health for the fix.
          runbook_url: file:///usr/share/doc/conclave/manual.html#alert-ConclaveReviewCredentialExpires
      - alert: ConclaveSecretsExpiring
        expr: max without (instance) (conclave_health_warnings{check="secret-expiry"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: A secret expires within 30 days or has expired. Run conclave cluster health for the region.
          runbook_url: file:///usr/share/doc/conclave/manual.html#alert-ConclaveSecretsExpiring
      - alert: ConclaveSecretKeyUnusable
        expr: max without (instance) (conclave_health_warnings{check="secret-key"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Secrets need a KMS key that cannot be used. Run conclave cluster health for the key.
          runbook_url: file:///usr/share/doc/conclave/manual.html#alert-ConclaveSecretKeyUnusable
      - alert: ConclaveProviderKeysUnavailable
        expr: max without (instance) (conclave_health_warnings{check="identity-provider"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: An identity provider's keys cannot be fetched. Run conclave cluster health for the cause.
          runbook_url: file:///usr/share/doc/conclave/manual.html#alert-ConclaveProviderKeysUnavailable
      - alert: ConclaveCertificateFileUnusable
        expr: conclave_tls_reload_failed == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A changed certificate file failed to reload. Check the node's log for the file name.
          runbook_url: file:///usr/share/doc/conclave/manual.html#alert-ConclaveCertificateFileUnusable
      - alert: ConclaveRotationFailed
        expr: increase(conclave_rotation_total{result="failed"}[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: A rotation failed. Run conclave audit lookup --event RotationFailed to find the secret.
          runbook_url: file:///usr/share/doc/conclave/manual.html#alert-ConclaveRotationFailed
      - alert: ConclaveBackupOverdue
        expr: conclave_backup_overdue == 1
        labels: {severity: critical}
        annotations:
          summary: Two scheduled backups were missed. Run conclave backup schedule show to see the cause.
          runbook_url: file:///usr/share/doc/conclave/manual.html#alert-ConclaveBackupOverdue
      - alert: ConclaveAuditUnavailable
        expr: conclave_audit_ready == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The node cannot write audit records, so it is not returning secret values. Free up disk space.
          runbook_url: file:///usr/share/doc/conclave/manual.html#alert-ConclaveAuditUnavailable
      - alert: ConclaveAuditRetentionShrinks
        expr: max without (instance) (conclave_health_warnings{check="audit-retention"}) > 0
        labels: {severity: warning}
        annotations:
          summary: The audit trail will soon keep fewer days of records. Run conclave cluster health for the fix.
          runbook_url: file:///usr/share/doc/conclave/manual.html#alert-ConclaveAuditRetentionShrinks
      - alert: ConclaveAuditRecordsEvicted
        expr: delta(conclave_audit_evicted_records[1h]) > 0
        labels: {severity: critical}
        annotations:
          summary: >-
            The audit trail is full and is evicting records before they expire. Find the cause with conclave audit
            lookup --all-accounts --event AuditEviction, or give the trail more space.
          runbook_url: file:///usr/share/doc/conclave/manual.html#alert-ConclaveAuditRecordsEvicted
      - alert: ConclaveAuditSinkBehind
        expr: >-
          conclave_audit_sink_lag_records > ignoring (sink) group_left () 60 * rate(conclave_audit_records_total[5m])
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The {{ $labels.sink }} audit sink is lagging by more than a minute.
          runbook_url: file:///usr/share/doc/conclave/manual.html#alert-ConclaveAuditSinkBehind
      - alert: ConclaveAuditSinkSkippedRecords
        # The second term catches records that were skipped before the first scrape.
        expr: >-
          increase(conclave_audit_sink_skipped_records_total[1h]) > 0
          or (conclave_audit_sink_skipped_records_total > 0 unless conclave_audit_sink_skipped_records_total offset 1h)
        labels: {severity: critical}
        annotations:
          summary: >-
            The {{ $labels.sink }} audit sink skipped records. Search the node's log for "audit sink skipped".
          runbook_url: file:///usr/share/doc/conclave/manual.html#alert-ConclaveAuditSinkSkippedRecords
      - alert: ConclaveAccessDenied
        expr: increase(conclave_requests_denied_total[5m]) > 0
        labels: {severity: info}
        annotations:
          summary: A request was denied. Run conclave audit lookup --error AccessDenied.
          runbook_url: file:///usr/share/doc/conclave/manual.html#alert-ConclaveAccessDenied
      - alert: ConclaveAuthenticationsFail
        expr: rate(conclave_requests_unauthenticated_total[5m]) > 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: >-
            More than one request per second is failing authentication. Run conclave audit lookup to find the source
            addresses.
          runbook_url: file:///usr/share/doc/conclave/manual.html#alert-ConclaveAuthenticationsFail
      - alert: ConclaveKeysMayBeSwapped
        expr: conclave_key_memory_unlocked_bytes > 0
        labels: {severity: warning}
        annotations:
          summary: Key material is not locked in memory and may be swapped to disk. Raise LimitMEMLOCK.
          runbook_url: file:///usr/share/doc/conclave/manual.html#alert-ConclaveKeysMayBeSwapped
      - alert: ConclaveBarrierTermOverdue
        expr: conclave_barrier_term_overdue == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Barrier key rotation is overdue. As root, run conclave operator rotate-barrier.
          runbook_url: file:///usr/share/doc/conclave/manual.html#alert-ConclaveBarrierTermOverdue
