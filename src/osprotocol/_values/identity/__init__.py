"""The identity of arguments: their content for digests and excerpts, and copies that keep it."""
