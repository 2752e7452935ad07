"""The backend of a database that is open in this process: the Python layer of the engine."""
