"""Incidents: accepted work, deliveries and notifications that are not happening."""
