"""What only the runs of earlier releases need: their digests, error texts and approvals."""
