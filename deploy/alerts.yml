# Prometheus alerting rules for the /metrics of `osp serve`. Every server of a database reports the same gauges, so the
# rules take their maximum. They expect one job for each database, with a name that begins with "osp".
groups:
  - name: osprotocol
    rules:
      - alert: OspServerDown
        expr: max by (job) (up{job=~"osp.*"}) == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: No server answers. The other alerts are blind.

      - alert: OspDatabaseDown
        expr: min by (job) (osp_database_up) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: A server cannot reach the database. Its log has the reason.

      - alert: OspDatabaseRejectsChanges
        expr: max by (job) (osp_problems) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: The database accepts no changes. The server's log has the reason.

      # Everything that Today and osp doctor report, with the severity of the incident. The rules below it watch
      # single figures: keep those whose thresholds you want to set yourself.
      - alert: OspIncident
        expr: max by (job, kind, subject, severity) (osp_incidents{severity!="info"}) > 0
        for: 5m
        annotations:
          summary: "{{ $labels.subject }} has an incident of kind {{ $labels.kind }}. See osp doctor."

      - alert: OspNoWorker
        expr: >-
          max by (job, workflow) (osp_ready_oldest_seconds) > 300
          and max by (job, workflow) (osp_workers) == 0
          unless min by (job, workflow) (osp_queue_paused) == 1
        labels: {severity: critical}
        annotations:
          summary: Runs of {{ $labels.workflow }} are waiting, and no worker executes that workflow.

      - alert: OspBacklog
        expr: >-
          max by (job, workflow) (osp_ready_oldest_seconds) > 900
          and max by (job, workflow) (osp_workers) > 0
          unless max by (job, workflow) (osp_queue_oldest_seconds * (1 - osp_queue_paused)) <= 900
        labels: {severity: warning}
        annotations:
          summary: Runs of {{ $labels.workflow }} wait over 15 minutes for a worker. Add workers.

      - alert: OspLimitBacklog
        expr: max by (job, workflow) (osp_queue_limited * (1 - osp_queue_paused)) >= 100
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Many runs of {{ $labels.workflow }} are waiting behind a limit. Check the runs that hold its slots.

      - alert: OspRunsRetrying
        expr: >-
          (max by (job, workflow) (osp_retrying_oldest_seconds) > 300 or max by (job, workflow) (osp_runs_retrying) >= 20)
          unless min by (job, workflow) (osp_queue_paused) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Runs of {{ $labels.workflow }} keep failing and retrying. See osp queues.

      - alert: OspRunsStopped
        expr: max by (job, workflow) (osp_runs_stopped) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: Runs of {{ $labels.workflow }} have stopped and need a developer. See osp inbox.

      # A pause silences the alerts about waiting and retrying runs, so it must not be forgotten.
      - alert: OspStillPaused
        expr: max by (job, workflow, queue) (osp_queue_oldest_seconds * osp_queue_paused) > 7200
        labels: {severity: warning}
        annotations:
          summary: Runs of {{ $labels.workflow }} have waited over 2 hours, and are paused. See osp queues.

      - alert: OspWorkerBlocked
        expr: max by (job, worker, name) (osp_worker_blocked_seconds) > 60
        labels: {severity: critical}
        annotations:
          summary: Worker {{ $labels.name }} is blocked or frozen. Restart it, or use osp evict.

      - alert: OspAbandonedThreads
        expr: max by (job, worker, name) (osp_worker_abandoned_threads) > 100
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Sync steps hang on worker {{ $labels.name }} after their timeout. Its log names them.

      - alert: OspScheduleFailing
        expr: max by (job, schedule) (osp_schedule_failing) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Schedule {{ $labels.schedule }} is overdue, or cannot start its runs.

      - alert: OspScheduleSkipping
        expr: max by (job, schedule) (osp_schedule_skipped_in_a_row) > 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Schedule {{ $labels.schedule }} keeps skipping runs, because an earlier one has not ended.

      - alert: OspRunsFailed
        expr: max by (job) (osp_runs_failed_last_day) > 0
        labels: {severity: warning}
        annotations:
          summary: Runs failed in the last day, and nobody has retried them. See osp failures.

      - alert: OspRequestsLate
        expr: max by (job) (osp_requests_late) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Open requests are past half of their time. See osp inbox.

      - alert: OspWebhookBehind
        expr: max by (job, webhook) (osp_webhook_oldest_wait_seconds) > 900
        labels: {severity: warning}
        annotations:
          summary: Webhook {{ $labels.webhook }} has not received events that are over 15 minutes old.

      # A failing address is tried about once an hour. The second term finds a counter that began with a failure.
      - alert: OspNotificationsFailing
        expr: >-
          sum by (job, channel) (
            increase(osp_notification_tries_total{outcome="failed"}[90m]) > 0
            or osp_notification_tries_total{outcome="failed"}
              unless osp_notification_tries_total{outcome="failed"} offset 90m
          ) > 2
        labels: {severity: warning}
        annotations:
          summary: Notifications by {{ $labels.channel }} do not arrive. See osp reach.
