"""The backend for Huey, which velocity.huey exports."""
