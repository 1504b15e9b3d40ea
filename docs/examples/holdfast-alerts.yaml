# Prometheus rules for `holdfast status -o prometheus`. To set that up: holdfast explain metrics
groups:
  - name: holdfast
    rules:
      - alert: HoldfastMetricsStopped
        # The file is old, or `status` failed before it could write any, as it does on a missing data folder.
        expr: >-
          time() - holdfast_status_timestamp_seconds > 900
          or (max_over_time(holdfast_status_timestamp_seconds[7d]) unless holdfast_status_timestamp_seconds)
          or absent(holdfast_status_timestamp_seconds)
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: Nothing is known about Holdfast's backups. On its machine, run holdfast status.
      - alert: HoldfastClockWrong
        expr: holdfast_status_timestamp_seconds - time() > 900
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: The clock of Holdfast's machine is ahead. Correct it.
      - alert: HoldfastClusterNeedsAttention
        expr: holdfast_cluster_needs_attention == 1
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: A backup is late, failing or unusable. Run holdfast status {{ $labels.cluster_id }}.
      - alert: HoldfastClusterUnchecked
        expr: holdfast_cluster_unchecked == 1
        for: 30m
        labels: {severity: critical}
        annotations:
          summary: The backups cannot be checked. Run holdfast status {{ $labels.cluster_id }}.
      - alert: HoldfastCopyStale
        expr: holdfast_problem{code="folder_copy_stale", severity="critical"} == 1
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: The encrypted copy of the data folder is not being updated. Run holdfast copy.
      - alert: HoldfastFolderNeedsAttention
        expr: holdfast_problem{cluster_id="", severity="critical", code!="folder_copy_stale"} == 1
        for: 10m
        annotations:
          summary: The data folder has the problem {{ $labels.code }}. Run holdfast status.
      - alert: HoldfastWarning
        expr: holdfast_problem{severity="warning"} == 1
        for: 1d
        annotations:
          summary: The warning {{ $labels.code }} has lasted for a day. Run holdfast status.
