"""Connections to the PostgreSQL server: their address, settings and wire format, and how they survive a failover.

Start with `connection.py`, which the rest of the store uses for every statement.
"""
