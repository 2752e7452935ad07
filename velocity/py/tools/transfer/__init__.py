"""Imports and exports files, for the command line and for collections."""
