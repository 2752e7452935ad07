"""The file formats of import and export. The entry points are readers.py and writers.py."""
