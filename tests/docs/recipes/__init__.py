"""The recipes of the guides reach their goals, however a run is disturbed."""
