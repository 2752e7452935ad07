"""Reference implementations in plain Python, and the cases that are checked against them."""
