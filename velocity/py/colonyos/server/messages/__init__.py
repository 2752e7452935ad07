"""The handlers of the message types, by subject."""
