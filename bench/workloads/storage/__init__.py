"""Storage: commits, disk space, backups and recovery."""
