"""User values, such as inputs and results: how they are stored, compared, copied and redacted."""
