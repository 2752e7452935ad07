"""Checks that reject the calls that are mistakes."""
