"""The benchmarks, by subject. Each module with a `main` also runs on its own."""
