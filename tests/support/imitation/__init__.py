"""Imitations of macOS and of large memory pages, for Linux with glibc."""
