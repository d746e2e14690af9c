"""HTTP plumbing: connection limits, middleware, responses, errors and the OpenAPI description."""
