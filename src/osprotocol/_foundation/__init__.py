"""The lowest layer: the clock, ids, limits, the platform, and parsers of URLs, durations and text."""
