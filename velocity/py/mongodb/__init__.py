"""The MongoDB backend. docs/internals/mongodb.md describes its layout and its protocols."""
