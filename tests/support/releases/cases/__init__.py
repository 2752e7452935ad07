"""Applications that resume the stored work of each framework.

Stored tasks refer to functions as `cases.MODULE.FUNCTION`, so these names cannot change, and this
is imported as a top-level package. Each module's `resume(url, stored)` returns its observations.
"""
