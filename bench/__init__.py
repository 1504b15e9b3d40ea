"""The benchmarks that produce the figures in the README."""

import sys
from pathlib import Path

# The builders and doubles come from the tests, which are not an installed package.
sys.path.insert(0, str(Path(__file__).parents[1] / "tests"))
