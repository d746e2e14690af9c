"""What steps get and give, compared with plain Python."""
