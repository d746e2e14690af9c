"""The engine's operations on runs that take more than one command: starts, retries, admission and more.

`decide` changes one run from that run's own state. The functions in this package also read other runs, journals and
settings, mostly within one `Transaction`, and then apply commands. Besides starts, retries and forks, they cover
limits, schedules, chapters and the deletion of runs.
"""
