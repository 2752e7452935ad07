"""Assignment of processes to executors, paused colonies and timeouts."""
