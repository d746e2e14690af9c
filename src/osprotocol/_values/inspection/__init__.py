"""Looks at Python values and annotations without consuming or changing them."""
