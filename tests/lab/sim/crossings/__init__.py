"""Worlds that draw from every feature of the product, and the rules that hold where features cross."""
