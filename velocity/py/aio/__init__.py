"""The same API with coroutines."""
