"""The shell, shell completion, and the bench, demo and simulate commands."""
