"""The job queues in the console: their jobs, their history and the actions on them."""
