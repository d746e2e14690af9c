"""What starts and claims do only because of earlier releases."""
