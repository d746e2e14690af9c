"""Receipts of transactional steps, in the application's own database."""
