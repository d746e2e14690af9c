"""Writes that span more than one command: starts, retries, admission, schedules and retention."""
