"""What only the requests of earlier releases need."""
