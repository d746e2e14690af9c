"""What an operation does when its call may differ from the recorded call, for example after a deploy."""
