"""What `osp show` prints for people: a run, its steps, and a request."""
