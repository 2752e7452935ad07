"""The Python layer of the embedded engine."""
