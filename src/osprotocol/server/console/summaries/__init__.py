"""Pure summaries of runs, failures and audit records for the pages."""
