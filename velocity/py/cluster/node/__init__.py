"""A running node: its threads, its connections and its disk around the consensus."""
