"""Typed collections, whose documents are instances of an application's class."""
