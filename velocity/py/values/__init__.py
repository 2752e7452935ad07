"""Values outside the core: equality, ordering, new ids and the clock."""
