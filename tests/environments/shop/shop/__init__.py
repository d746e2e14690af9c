"""A user's program, whose runs begin in one environment and end in another. `.ci/environments` runs it."""
