"""Code that the benchmarks share: test data, timing, options and tables."""
