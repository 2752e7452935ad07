"""`velocity serve --http`: health, metrics, counters and a page to look at a database."""
