# Questions that a newcomer might ask, their keywords, and the sections that answer them (model-labelled).
# `make test-search` types the keywords into the site's search.
- question: How do I run an urgent task before the others?
  keywords: priority
  answers: [tasks.md#give-a-task-priority]
- question: How do I avoid starting the same job twice?
  keywords: duplicates
  answers: [tasks.md#prevent-duplicates]
- question: How do I act only on the last of many changes?
  keywords: debounce
  answers: [tasks.md#debounce]
- question: How do I unit test a workflow?
  keywords: unit test
  answers: [testing.md#unit-test-a-workflow]
- question: Why is my task not running?
  keywords: task not running
  answers: [tasks.md#why-is-my-task-not-running, troubleshooting.md#a-task-is-not-running-or-a-run-stays-pending]
- question: How do I run something every night?
  keywords: cron
  answers: [schedules.md#run-a-periodic-task-with-cron]
- question: How do I retry with longer and longer delays?
  keywords: exponential backoff
  answers: [retries-and-timeouts.md#retry-a-step-with-exponential-backoff]
- question: How do I cancel a task?
  keywords: cancel task
  answers: [tasks.md#cancel-a-task]
- question: How do I get the result of a task?
  keywords: task result
  answers: [tasks.md#get-the-result-of-a-task]
- question: How do I run a task in an hour?
  keywords: delay task
  answers: [tasks.md#delay-a-task]
- question: How do I stay below an API's rate limit?
  keywords: rate limit
  answers: [rate-limits.md#stay-below-an-apis-rate-limit, rate-limits.md]
- question: How do I use PostgreSQL?
  keywords: postgres
  answers: [engines.md#use-postgresql-postgres]
- question: How do I show a progress bar?
  keywords: progress
  answers: [progress.md, progress.md#report-progress, progress.md#show-a-progress-bar]
- question: How do I delete old runs?
  keywords: delete old runs
  answers: [retention.md#delete-old-runs]
- question: How do I deploy with Docker?
  keywords: docker
  answers: [deploy.md#run-it-with-docker]
- question: How do I run steps in parallel?
  keywords: parallel
  answers: [workflows.md#run-steps-in-parallel]
- question: How do I stop a step that takes too long?
  keywords: timeout
  answers: [retries-and-timeouts.md#timeouts]
- question: How does a long import continue after a deploy?
  keywords: checkpoint
  answers: [retries-and-timeouts.md#resume-a-long-step-from-a-checkpoint]
- question: How do I send some tasks to certain workers?
  keywords: route queue
  answers: [workers.md#route-tasks-to-a-queue]
- question: How do I undo earlier steps after a failure?
  keywords: saga
  answers: [sagas.md, sagas.md#undo-steps-after-a-failure-compensation]
- question: How do I wait for three days?
  keywords: sleep
  answers: [workflows.md#sleep-for-minutes-or-days]
- question: How do I send data to a running workflow?
  keywords: signal
  answers: [messages.md#send-a-message-signal-to-a-running-workflow]
- question: How do I call one workflow from another?
  keywords: child workflow
  answers: [workflows.md#child-workflows]
- question: How do I replace a step in a test?
  keywords: mock step
  answers: [testing.md#mock-a-step]
- question: How do I start a task only if my transaction commits?
  keywords: on commit
  answers: [django.md#start-a-task-on-commit]
- question: How do I require two people to agree?
  keywords: multiple approvers
  answers: [human-in-the-loop.md#require-multiple-approvers]
- question: How do I change a workflow that has unfinished runs?
  keywords: versioning
  answers: [changing-code.md]
- question: How do I stop a worker without interrupting its tasks?
  keywords: graceful shutdown
  answers: [workers.md#graceful-shutdown]
- question: Where do tasks go after their last retry?
  keywords: dead letter
  answers: [retries-and-timeouts.md#find-failed-runs-dead-letter-queue]
- question: How do I show a model's answer as it is written?
  keywords: stream tokens
  answers: [progress.md#stream-tokens-from-a-step]
- question: How do I report errors to Sentry?
  keywords: sentry
  answers: [logging.md#report-errors-to-sentry]
# For these, the page is enough.
- question: I just installed it. What is the smallest example I can run to see a workflow survive a crash?
  keywords: quickstart
  answers: [tutorial.md]
- question: Can my functions be async def, and can I mix them with ordinary blocking ones?
  keywords: async await
  answers: [concepts.md]
- question: Can I pass a Pydantic model, a dataclass or a datetime as an argument, or does it have to be plain JSON?
  keywords: serialize pydantic arguments
  answers: [values.md]
- question: What do I add to my Django settings so that workers find my tasks and can use my models?
  keywords: django setup
  answers: [django.md]
- question: We have about forty Celery tasks. Can I move them over a few at a time while both systems run?
  keywords: migrate from celery
  answers: [port-from-celery.md]
- question: How do I tell a manager by email or Slack that something is waiting for their approval?
  keywords: notify approver slack
  answers: [notifications.md]
- question: How do I put the web console behind a login so that only our staff can open it?
  keywords: console authentication
  answers: [security.md]
- question: Our Node service needs to kick off a workflow. Which HTTP request does it send?
  keywords: start workflow http
  answers: [http-api.md]
- question: Some errors, like a declined card, will never succeed. How do I fail at once without more attempts?
  keywords: non-retryable error
  answers: [retries-and-timeouts.md]
- question: A workflow failed halfway because of a bug that I have now fixed. Can I continue it from the step that failed?
  keywords: resume failed run
  answers: [retries-and-timeouts.md]
- question: How do I find all the runs that belong to one order number when support asks me about it?
  keywords: search runs
  answers: [console.md]
- question: Where do my log lines go, and can I get the run's id onto each of them?
  keywords: logging run id
  answers: [logging.md]
- question: Can I export the backlog and the failure counts to Prometheus for our Grafana dashboards?
  keywords: prometheus metrics
  answers: [monitoring.md]
- question: Arguments and results sometimes hold API keys. Can I keep them from being stored in plain text?
  keywords: encrypt secrets
  answers: [retention.md]
- question: How do I stop an AI agent from looping forever and running up a huge model bill?
  keywords: agent cost limit
  answers: [agents/overview.md]
- question: Should this be a task, a step or a workflow?
  keywords: task vs step
  answers: [concepts.md]
- question: How do I give a step a database session?
  keywords: database session
  answers: [resources.md]
- question: How many workers do I need?
  keywords: worker sizing
  answers: [workers.md]
- question: What happens when I cancel a run?
  keywords: cancel workflow
  answers: [workflows.md]
- question: What must I do before production?
  keywords: production checklist
  answers: [deploy.md]
- question: Where does it put the SQLite file, and how do I point it somewhere else?
  keywords: sqlite file location
  answers: [engines.md]
- question: Can I run the worker inside my own script instead of starting a second process?
  keywords: embedded worker
  answers: [workers.md]
- question: Can the worker restart by itself when I edit my code during development?
  keywords: auto reload
  answers: [workers.md]
- question: My task needs current_app. How do I get the Flask application context inside it?
  keywords: flask app context
  answers: [flask.md]
- question: Is it safe to call datetime.now(), random or uuid4 in the body of a workflow?
  keywords: random uuid in workflow
  answers: [concepts.md]
- question: How do I make sure only one job at a time touches a given account, while other accounts carry on?
  keywords: concurrency per key
  answers: [rate-limits.md]
- question: Can the reviewer fill in a form or correct the amount, rather than only say yes or no?
  keywords: approval form fields
  answers: [human-in-the-loop.md]
- question: An auditor wants to know who approved a refund and when. Where is that recorded?
  keywords: audit trail
  answers: [security.md]
- question: If a worker is killed for running out of memory, how long until another one takes over its work?
  keywords: worker crash recovery
  answers: [workers.md]
- question: The server was down when a scheduled job was due. Does it run late or get skipped?
  keywords: missed schedule catch up
  answers: [schedules.md]
- question: I have to enqueue 50,000 jobs from a CSV. Is there a faster way than one call for each?
  keywords: bulk enqueue
  answers: [rate-limits.md]
- question: How do I make my AI agent ask a person before it calls a dangerous tool?
  keywords: agent tool approval
  answers: [agents/overview.md, agents/pydantic-ai.md]
- question: How do I back up the database while workers are running, and what happens when I restore it?
  keywords: backup restore
  answers: [retention.md]
- question: Our PostgreSQL sits behind PgBouncer in transaction mode. Will that work?
  keywords: pgbouncer
  answers: [engines.md]
- question: How do I serve the web console behind nginx under a path like /ops?
  keywords: console reverse proxy
  answers: [deploy.md]
- question: Which Python versions and operating systems does it support, and does it run on Windows?
  keywords: windows support
  answers: [installation.md]
- question: How do I create the tables, and update them when a new release of the library changes them?
  keywords: schema migrations
  answers: [upgrading.md]
- question: How can my code find out the id of the current run and which attempt it is on?
  keywords: current run id
  answers: [python/inside-a-step.md]
- question: How do I run some code, such as posting to Slack, whenever a task fails for good?
  keywords: on failure hook
  answers: [hooks.md]
- question: Can I pause all work on a queue during maintenance and turn it back on later?
  keywords: pause queue
  answers: [on-call.md]
- question: My step produces a 200 MB file. How large can a result be, and where should big data go?
  keywords: large payload size limit
  answers: [limits.md]
- question: Can each of my customers have their own schedule, created at run time from my app?
  keywords: dynamic schedules
  answers: [schedules.md]
- question: How do I give Kubernetes a liveness probe for the worker?
  keywords: worker health check
  answers: [monitoring.md]
- question: Can I see a workflow's steps as traces in OpenTelemetry, linked to the web request that started it?
  keywords: opentelemetry tracing
  answers: [logging.md]
- question: My tasks are CPU heavy. Do they run in threads or in processes, and can I use all the cores?
  keywords: cpu bound processes
  answers: [processes.md]
- question: How do I stop the person who asked for something from approving their own request?
  keywords: self approval
  answers: [human-in-the-loop.md]
- question: Can I use the agents with a local model served by Ollama?
  keywords: ollama local model
  answers: [agents/overview.md]
- question: I am getting "database is locked" errors on SQLite. What do I do?
  keywords: database is locked
  answers: [troubleshooting.md]
- question: My workflow loops forever polling something. Will its history grow without bound?
  keywords: infinite loop history
  answers: [messages.md]
- question: A task leaks memory. Can the worker be recycled after a number of tasks?
  keywords: memory leak restart worker
  answers: [processes.md]
