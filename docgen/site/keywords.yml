# Other words for the subject of a page. The manual has one term for each thing, but people search with their own.
installation.md: setup pip uv poetry requirements dependencies python version macos mac linux supported
tutorial.md: quickstart quick start getting started hello world first example walkthrough beginner
concepts.md: overview basics durable execution async await asyncio sync blocking activity crash recovery restart deterministic determinism random uuid datetime state status idempotency
workflows.md: fan-out concurrent gather chain pipeline dag loop condition branch subworkflow nested timer delay wait abort terminate kill stop suspend mutex
tasks.md: background job enqueue schedule later eta countdown unique dedupe deduplication poll check status tag metadata search query return value
retries-and-timeouts.md: error exception handling failure permanent fatal max attempts resume restart rerun redrive reset recover continue manually dlq deadline heartbeat
schedules.md: recurring periodic interval crontab beat daily overlap catch up catchup skip disable dst dynamic expiry ttl
rate-limits.md: throttle quota semaphore mutex lock singleton exclusive serial order per user tenant parallelism max concurrent backpressure bulk
messages.md: signal external event wait update query state pubsub correlation infinite endless polling history size
sagas.md: compensation compensate rollback revert distributed transaction
values.md: serialize serialization json pickle encoder pydantic dataclass datetime decimal arguments input output payload size large file binary validation
resources.md: dependency injection context config settings secrets orm sqlalchemy requests httpx startup initialize global exactly once
processes.md: cpu bound heavy multiprocessing subprocess gil isolation memory leak oom
progress.md: percent status live updates frontend browser sse server-sent websocket realtime llm
hooks.md: middleware interceptor listener lifecycle event before after success failure complete finish
batch-scripts.md: etl import csv data pipeline backfill resume cli
testing.md: pytest fake stub mock eager inline synchronous skip fast-forward time travel ci debug debugger
changing-code.md: versioning migrate modify update release rollout in-flight running backward compatibility refactor
human-in-the-loop.md: hitl review manual sign-off form user input comment reason expire deadline reject deny
answering.md: approve reject respond programmatically api custom ui own app pending list vacation out of office
console.md: dashboard web ui gui admin interface flower inspect view history timeline port
notifications.md: notify alert approver email mail smtp slack teams discord telegram sms push remind
django.md: setup install configure configuration settings orm models management command admin autodiscover
fastapi.md: setup starlette asgi uvicorn endpoint lifespan background
flask.md: setup wsgi gunicorn factory app context
blocking-client.md: sync synchronous jupyter ipython threads script event loop
celery.md: migrate migration gradual incremental coexist side by side redis rabbitmq broker compatibility
port-from-celery.md: migrate migration convert replace equivalent canvas
webhooks.md: callback inbound outbound external event trigger hmac signature verify
agents/overview.md: ai llm cost spend budget loop max iterations guardrail human approval provider ollama
deploy.md: production hosting install container k8s helm heroku nginx https tls ssl service
workers.md: run start process scale scaling horizontal multiple machines throughput capacity hot reload autoreload embedded in-process crash recovery killed oom failover lease
engines.md: database storage backend location path file connection string dsn postgres mysql redis tables pool high availability
security.md: authentication auth login authorization permissions rbac access control api key token secrets sensitive redact mask encrypt encryption pii audit trail multi-tenant
sign-in.md: sso login authentication oauth oidc openid saml ldap google okta
monitoring.md: observability grafana datadog dashboard alerting queue depth length backlog healthcheck
logging.md: observability log output print stdout debug correlation tracing otel
retention.md: cleanup purge archive ttl disk size growth vacuum privacy pii encryption at rest disaster recovery
on-call.md: operations runbook outage emergency maintenance
troubleshooting.md: debug faq problem error hang hung stuck slow
upgrading.md: update library version database schema migration downgrade stability
guarantees.md: delivery semantics reliability durability consistency crash data loss
performance.md: benchmark speed throughput latency overhead scale
comparison.md: alternatives versus vs airflow
http-api.md: rest curl json endpoint remote trigger start workflow other language node javascript openapi swagger
configuration.md: config settings environment variables env dotenv
