"""What differs between Linux and macOS. No other package tests for the operating system."""
