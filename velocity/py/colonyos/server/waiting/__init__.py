"""Requests that wait: long polls, subscriptions and channels."""
