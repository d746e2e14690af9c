"""The arrays, frames and scalars of numpy, pandas, polars and Arrow as JSON. No library is imported until needed."""
