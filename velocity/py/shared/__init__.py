"""share=True: one process owns the directory, and serves the others."""
