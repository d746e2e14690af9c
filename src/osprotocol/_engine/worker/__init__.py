"""The worker: claims runs, executes their attempts, fires timers and recovers from crashes."""
