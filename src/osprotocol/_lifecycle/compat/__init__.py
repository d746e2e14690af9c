"""Code that is needed only for the requests that earlier releases stored."""
