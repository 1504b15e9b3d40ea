"""Settings that save CPU time in LocalStack without changing its behaviour."""

import gc
from functools import lru_cache
from importlib import import_module

# LocalStack loads millions of long-lived objects; at the default threshold of 2,000, the GC keeps rescanning them.
_ALLOCATIONS_PER_COLLECTION = 50_000


def install() -> None:
    """Collect garbage less often, and parse each JSONPath once. Call this before Step Functions is loaded.

    jsonpath-ng generates its parser tables on every call, and LocalStack 4.14.0 calls it for every JSONPath at every
    state transition.
    """
    gc.set_threshold(_ALLOCATIONS_PER_COLLECTION)
    for name in ("jsonpath_ng", "jsonpath_ng.ext"):
        module = import_module(name)
        module.parse = lru_cache(maxsize=1024)(module.parse)  # type: ignore[attr-defined]
