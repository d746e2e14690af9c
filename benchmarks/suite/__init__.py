"""The driver: environments, servers, rounds, tables."""
