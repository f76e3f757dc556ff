# Rules for Prometheus: what needs a person. docs/operating/README.md says what to do.
# The annotation `docs` is a path in the package. The alarms of your own services have no entry there.
groups:
  - name: scriptorium
    rules:
      - alert: ScriptoriumHasNoLeader
        expr: sum by (shard) (scriptorium_worker_leader) == 0 or absent(scriptorium_worker_leader)
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: No worker leads, so nothing is read or written. `scriptorium status` says why.
          docs: docs/reference/alarms.md#no-leader
      - alert: ScriptoriumServerNotReady
        expr: scriptorium_ready == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: The {{ $labels.role }} at {{ $labels.instance }} cannot do its work. Its `/readyz` says why.
          docs: docs/reference/alarms.md#{{ if eq $labels.role "scribe" }}idle-scribe{{ else }}worker-not-ready{{ end }}
      - alert: ScriptoriumIsNotHealthy
        expr: max by (code) (scriptorium_alarms{severity="bad",code!="no-leader"}) > 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: The cluster has the alarm {{ $labels.code }}. `scriptorium status` says where, and the remedy.
          docs: docs/reference/alarms.md#{{ $labels.code }}
      - alert: ScriptoriumNeedsALook
        expr: max by (code) (scriptorium_alarms{severity="warning"}) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: The cluster has the alarm {{ $labels.code }}. `scriptorium status` says where, and the remedy.
          docs: docs/reference/alarms.md#{{ $labels.code }}
      - alert: ScriptoriumDiskIsDamaged
        expr: >-
          (increase(scriptorium_scribe_repaired_batches_total[1d]) > 0
          or increase(scriptorium_scribe_repaired_data_blobs_total[1d]) > 0
          or increase(scriptorium_scribe_repaired_objects_total[1d]) > 0)
          * on(instance, node) group_left(id) scriptorium_info{role="scribe"}
        labels: { severity: warning }
        annotations:
          summary: The disk of scribe {{ $labels.id }} returned damaged data. Replace it soon.
          docs: docs/reference/alarms.md#damaged-log
      - alert: ScriptoriumStateFillsMemory
        expr: (scriptorium_worker_state_memory_ratio > 0.6) * on(instance, node) group_left(id) scriptorium_info{role="worker"}
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: The state needs most of the memory of worker {{ $labels.id }}. From 0.75 on, commands are refused.
          docs: docs/reference/alarms.md#full-memory
      - alert: ScriptoriumChangesLeadersOften
        expr: sum by (shard) (increase(scriptorium_worker_leaderships_total[15m])) > 5
        labels: { severity: warning }
        annotations:
          summary: The leader changes again and again. The dashboard shows which links break.
          docs: docs/operating/timeouts.md
