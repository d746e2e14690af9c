"""What 0.5.0 added, and the approvals, retries and rollbacks whose rules change after it."""
