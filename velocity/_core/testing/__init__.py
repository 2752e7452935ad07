"""Extensions that expose single layers of the core to tests and benchmarks. Not in wheels."""
