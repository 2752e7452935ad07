"""Values outside the core: equality, ordering, new IDs and the clock."""
