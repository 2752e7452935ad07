"""The public handles (VelocityDB, Collection, Transaction) and the Backend interface below them."""
