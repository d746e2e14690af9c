"""The Celery bridge: a Celery application with your database as its broker.

```python
broker_transport = "osprotocol.celery:Transport"
```

Each message becomes a run, which ``osp worker --celery`` hands to Celery's own worker.
"""

from osprotocol.celery._requirements import check_celery

# Check before the import below, so that a missing or unsupported Celery causes a clear error.
check_celery()

from osprotocol.celery._transport import Transport  # noqa: E402

__all__ = ["Transport"]
