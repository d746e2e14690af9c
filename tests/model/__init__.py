"""A model of limits, schedules and messages, and a state machine that compares the engines with it."""
