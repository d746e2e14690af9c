"""`ctx.host`: runs code that creates its own tasks, and gives its operations stable positions."""
