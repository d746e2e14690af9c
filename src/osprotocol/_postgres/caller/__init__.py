"""Starts with ``connection=``, which store a run in the application's own transaction."""
