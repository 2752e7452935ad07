"""The cells, headers and totals of tables, which several formats share."""
