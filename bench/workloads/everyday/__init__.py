"""Everyday work on nested documents: operators, transactions, asyncio, pipelines, disk usage."""
