"""The seed of the random tests. .ci/search sets a new one for each run."""

import os

DEFAULT_SEED = 1
SEED = int(os.environ.get("VELOCITY_TEST_SEED", DEFAULT_SEED))
