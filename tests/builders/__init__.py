"""Builders of test data. Importing any of them first hides the developer's own installation from this process.

The README tells users to export HOLDFAST_DATA, and a data folder outranks the services that a test passes in. Without
this, the tests, the simulation and the benchmarks would change and remove that folder's real clusters.
"""

import os
from tempfile import TemporaryDirectory

_IS_HIDDEN = "TESTS_HIDE_OWN_INSTALLATION"
# Prefixes of variables. With ETCD_WAL_DIR, a test's etcd would write to the log of a real one. Git's hooks set GIT_DIR.
_INSTALLATION = ("HOLDFAST_DATA", "HOLDFAST_CONTEXT", "HOLDFAST_STACK", "HOLDFAST_OUTPUT", "HOLDFAST_RANCHER_TOKEN")
_PROGRAMS = ("ETCD", "GIT_DIR", "GIT_INDEX_FILE", "GIT_WORK_TREE", "AWS_ENDPOINT_URL")
# This pytest has read them already. Some tests run another, and parse its output.
_PYTEST = ("PYTEST_ADDOPTS",)
_ACCOUNT = ("AWS_PROFILE", "AWS_DEFAULT_PROFILE", "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN")


def _hide(*prefixes: str) -> None:
    for name in [each for each in os.environ if each.startswith(prefixes)]:
        del os.environ[name]


# A process that a test starts keeps what that test has set.
if _IS_HIDDEN not in os.environ:
    _hide(*_INSTALLATION, *_PROGRAMS, *_PYTEST)
    if "HOLDFAST_E2E_KUBECONFIG" not in os.environ:  # the connection to a real cluster may need AWS
        _hide(*_ACCOUNT)
        os.environ |= {"AWS_CONFIG_FILE": os.devnull, "AWS_SHARED_CREDENTIALS_FILE": os.devnull}
    _CONFIG_HOME = TemporaryDirectory(prefix="holdfast-tests-", ignore_cleanup_errors=True)  # without their contexts
    os.environ |= {"XDG_CONFIG_HOME": _CONFIG_HOME.name, _IS_HIDDEN: "yes"}
    # A search for credentials must never reach the machine's metadata service.
    os.environ["AWS_EC2_METADATA_DISABLED"] = "true"
