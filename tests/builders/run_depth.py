"""Whether this is a run of `make test-all`, for the tests that do more work there instead of being left out."""

import os

IS_EXHAUSTIVE = os.environ.get("HOLDFAST_TEST_SHELLS") == "all"
