"""Pure functions that compute the sentences, rows and charts of the console's pages from data already read."""
