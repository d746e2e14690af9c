"""Traces with OpenTelemetry, for applications that have configured it."""
