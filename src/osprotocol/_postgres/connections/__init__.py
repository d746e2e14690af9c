"""Connections to the server: their address, settings and wire format, and what a failover does to them."""
