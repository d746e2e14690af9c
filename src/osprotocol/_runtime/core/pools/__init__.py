"""What the attempts of a worker share: threads, processes, and the steps that execute in them."""
