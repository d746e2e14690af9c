"""A sync task that blocking code enqueues, and a separate worker on default settings."""
