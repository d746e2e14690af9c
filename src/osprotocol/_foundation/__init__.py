"""What every layer may use: the clock, ids, limits, the platform, and readers of URLs, durations and encodings."""
