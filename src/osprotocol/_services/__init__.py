"""What only a server needs of the database: accounts, webhooks, notifications and the audit log."""
