"""Shows a request to a person (an approval, an input or an attention request), and records their answer."""
