"""What a value is: how it is compared, copied, shown and stored."""
