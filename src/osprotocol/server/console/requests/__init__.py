"""A request as an approver sees and answers it."""
