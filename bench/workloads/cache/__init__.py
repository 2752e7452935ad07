"""Cache hit ratios, compared with simulated policies and with cache libraries."""
