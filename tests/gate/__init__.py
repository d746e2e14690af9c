"""Which tests run when: `make test`, `make gate` and `make test-full`. tests/README.md describes the three."""
