"""Runs the last release's conformance scenarios, unchanged from git, against today's source."""
