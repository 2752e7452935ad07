"""Values outside the core: equality, order, new ids, and the clock."""
