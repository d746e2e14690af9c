"""Decides whether values are the same: their canonical content for digests, and copies that preserve that content.

A replay recognizes a call by the digest of its arguments, so that digest must be the same in every process.
"""
