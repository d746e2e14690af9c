"""Observability: traces for applications that have configured OpenTelemetry, and the error log of background loops."""
