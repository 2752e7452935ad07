"""Checks that reject or warn of calls that are probably mistakes."""
