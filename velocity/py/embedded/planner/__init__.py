"""The query planner: index selection and the plan cache."""
