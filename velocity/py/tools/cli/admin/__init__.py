"""Commands that monitor and maintain a database or a cluster."""
