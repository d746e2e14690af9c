"""Runs the last release's conformance scenarios and its manual, unchanged from git, against today's source."""
