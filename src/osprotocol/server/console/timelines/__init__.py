"""Builds the timeline of a run from its events, and lays it out for the run's page."""
