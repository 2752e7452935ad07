"""Values outside the core: equality, ordering, new ids, the clock and cron expressions."""
