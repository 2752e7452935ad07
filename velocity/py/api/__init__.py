"""What programs hold: the database, transactions, batches, typed collections."""
