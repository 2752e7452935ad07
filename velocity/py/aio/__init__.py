"""The asyncio versions of the public handles."""
