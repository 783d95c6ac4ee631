# Alerts for a cluster. rules-test.yml has a test of each.
groups:
  - name: conclave
    rules:
      - alert: ConclaveNodeDown
        expr: up{job="conclave"} == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: The node does not answer. Start it, or replace it.
      - alert: ConclaveSealed
        expr: conclave_sealed == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: The node is sealed. Run conclave operator unseal.
      - alert: ConclaveNoQuorum
        expr: conclave_raft_quorum == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The node finds no quorum and serves nothing. See conclave cluster status.
      - alert: ConclavePeerUnreachable
        expr: conclave_peer_up == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Node {{ $labels.peer }} does not answer this node. Look at it and at the network between them.
      - alert: ConclaveNodeBehind
        expr: >-
          max by (job) (conclave_raft_committed_index) - on (job) group_right () conclave_raft_applied_index > 100000
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The node is far behind the cluster and does not catch up. Look at its disk and its network.
      - alert: ConclaveManyElections
        expr: changes(conclave_raft_term[15m]) > 3
        labels: {severity: warning}
        annotations:
          summary: The leader changes all the time. Look for a slow disk or a bad network.
      - alert: ConclaveStatesDiffer
        expr: conclave_raft_differing_members > 0
        labels: {severity: critical}
        annotations:
          summary: Nodes have different states. conclave cluster digest shows which one stands alone.
      - alert: ConclaveRequestsFail
        expr: >-
          rate(conclave_requests_failed_total[5m]) > 0.01 * sum without (service, operation, code)
          (rate(conclave_requests_total[5m]))
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: More than one request in a hundred fails by a fault of the cluster. Read the journal of the node.
      - alert: ConclaveSlowReads
        expr: >-
          histogram_quantile(0.99, rate(conclave_request_duration_seconds_bucket{operation="GetSecretValue"}[5m])) >
          0.25
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: One read in a hundred takes more than 250 ms. Look at processor, disk and network.
      - alert: ConclaveSlowDisk
        expr: histogram_quantile(0.99, rate(conclave_disk_sync_duration_seconds_bucket[5m])) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: One sync in a hundred takes more than 100 ms. Writes and reads wait for this disk.
      - alert: ConclaveDiskFills
        expr: >-
          conclave_disk_free_bytes < 0.2 * conclave_disk_size_bytes or conclave_disk_free_bytes < 256 * 1024 * 1024
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The disk of the node is nearly full. A node without space serves nothing.
      - alert: ConclaveClocksDiffer
        expr: abs(conclave_peer_clock_offset_seconds) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The clock of node {{ $labels.peer }} is off against this one. Beyond 5 s, purges and rotations wait.
      - alert: ConclaveCertificateEnds
        expr: conclave_certificate_end_timestamp_seconds - time() < 14 * 86400
        labels: {severity: warning}
        annotations:
          summary: The certificate {{ $labels.certificate }} ends within 14 days. See conclave cluster certificates.
      - alert: ConclaveCertificateFileUnusable
        expr: conclave_tls_reload_failed == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A changed file of a certificate cannot be used. The journal of the node names it.
      - alert: ConclaveRotationFailed
        expr: increase(conclave_rotation_total{result="failed"}[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: A rotation has failed. conclave audit lookup finds the event RotationFailed with its secret.
      - alert: ConclaveBackupOverdue
        expr: conclave_backup_overdue == 1
        labels: {severity: critical}
        annotations:
          summary: Two scheduled backups are missing. conclave backup schedule show says why.
      - alert: ConclaveAuditUnavailable
        expr: conclave_audit_ready == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The node cannot write audit records, and gives no values. Free space on its disk.
      - alert: ConclaveAuditRecordsEvicted
        expr: delta(conclave_audit_evicted_records[1h]) > 0
        labels: {severity: critical}
        annotations:
          summary: >-
            The audit trail is full and evicts records before they expire. Find the cause with conclave audit lookup
            --all-accounts --event AuditEviction, or raise max_bytes in [audit].
      - alert: ConclaveAuditSinkBehind
        expr: >-
          conclave_audit_sink_lag_records > ignoring (sink) group_left () 60 * rate(conclave_audit_records_total[5m])
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The sink {{ $labels.sink }} is more than a minute of audit records behind.
      - alert: ConclaveAuditSinkSkippedRecords
        # The second term catches records that were skipped before the first scrape.
        expr: >-
          increase(conclave_audit_sink_skipped_records_total[1h]) > 0
          or (conclave_audit_sink_skipped_records_total > 0 unless conclave_audit_sink_skipped_records_total offset 1h)
        labels: {severity: critical}
        annotations:
          summary: >-
            The sink {{ $labels.sink }} skipped audit records. Search the node's log for "audit sink skipped".
      - alert: ConclaveAccessDenied
        expr: increase(conclave_requests_denied_total[5m]) > 0
        labels: {severity: info}
        annotations:
          summary: A request was denied. Run conclave audit lookup --error AccessDenied.
      - alert: ConclaveAuthenticationsFail
        expr: rate(conclave_requests_unauthenticated_total[5m]) > 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: More than one request a second has no good credential. conclave audit lookup shows the addresses.
      - alert: ConclaveKeysMayBeSwapped
        expr: conclave_key_memory_unlocked_bytes > 0
        labels: {severity: warning}
        annotations:
          summary: Memory with keys may be swapped out. Raise LimitMEMLOCK.
      - alert: ConclaveBarrierTermOverdue
        expr: conclave_barrier_term_overdue == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: A new barrier term is due. Run conclave operator rotate-barrier.
