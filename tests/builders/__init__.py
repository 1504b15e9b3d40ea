"""Builders of test data. Importing any of them first hides the developer's own installation from this process.

The README tells users to export HOLDFAST_DATA, and a data folder outranks the services that a test passes in. Without
this, the tests, the simulation and the benchmarks would change and remove that folder's real clusters.
"""

import os
from tempfile import TemporaryDirectory

_IS_HIDDEN = "TESTS_HIDE_OWN_INSTALLATION"
_INSTALLATION = ("HOLDFAST_DATA", "HOLDFAST_CONTEXT", "HOLDFAST_STACK", "HOLDFAST_OUTPUT", "HOLDFAST_RANCHER_TOKEN")
_ACCOUNT = ("AWS_PROFILE", "AWS_DEFAULT_PROFILE", "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN")

# A process that a test starts keeps what that test has set.
if _IS_HIDDEN not in os.environ:
    # The way to a real cluster may lead through AWS.
    for _name in _INSTALLATION + (() if "HOLDFAST_E2E_KUBECONFIG" in os.environ else _ACCOUNT):
        os.environ.pop(_name, None)
    _CONFIG_HOME = TemporaryDirectory(prefix="holdfast-tests-", ignore_cleanup_errors=True)  # without their contexts
    os.environ |= {"XDG_CONFIG_HOME": _CONFIG_HOME.name, _IS_HIDDEN: "yes"}
    # A search for credentials must never reach the machine's metadata service.
    os.environ["AWS_EC2_METADATA_DISABLED"] = "true"
