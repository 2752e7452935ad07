"""Conversion between documents and numpy arrays, Arrow tables or DataFrames."""
