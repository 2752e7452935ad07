"""Commands that read and write collections and documents."""
