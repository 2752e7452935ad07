"""Full-text search, through tantivy."""
