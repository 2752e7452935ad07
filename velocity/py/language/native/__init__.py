"""Compiles expressions and stages into programs for the evaluator in the core.

The input has already been validated by compiling it for Python, whose operators define all results
and raise all errors.
"""
