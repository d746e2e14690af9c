"""The interpreter: runs one attempt of a workflow, schedules its branches and writes its journal."""
