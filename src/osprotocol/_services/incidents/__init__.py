"""Incidents: the reasons why accepted work, webhook deliveries or notifications are not happening.

`health_snapshot.py` reads a health snapshot from the database, and `rules.py` finds the incidents in that snapshot. The
console, the metrics and ``osp doctor`` do this on demand, and `watch.py` does it periodically for notifications.
"""
