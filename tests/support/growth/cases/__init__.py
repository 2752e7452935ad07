"""The cases of all methods, by name."""

from support.growth.cases import collection, database, protocol, queues, transactions

CASES = collection.CASES | database.CASES | transactions.CASES | queues.CASES | protocol.CASES
