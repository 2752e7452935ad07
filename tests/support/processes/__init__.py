"""Child processes that tests start, drive and kill."""
