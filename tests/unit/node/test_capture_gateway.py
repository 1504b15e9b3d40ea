"""A capture finds etcd's JSON gateway, which newer OpenShift releases serve on a port of its own."""

import re
import subprocess

import pytest

from holdfast import node

CLIENT = "https://192.0.2.7:2379"


@pytest.mark.parametrize(
    ("advertised", "separate", "expected"),
    [
        (CLIENT, "https://0.0.0.0:2381", "https://192.0.2.7:2381"),
        (CLIENT, "https://[::]:2381", "https://192.0.2.7:2381"),
        (CLIENT, "https://127.0.0.1:2382,https://192.0.2.7:2382", "https://127.0.0.1:2382"),
        ("https://192.0.2.7:4002", "https://0.0.0.0:4003", CLIENT),  # another etcd on the same host
    ],
)
def test_gateway_is_read_from_the_flags_of_the_running_member(
    worker_id: str, advertised: str, separate: str, expected: str
) -> None:
    def own(text: str) -> str:
        """Other test processes' members are visible too."""
        return text.replace("192.0.2.7", f"{worker_id}.example")

    function = re.search(r"(?ms)^gateway_of\(\) \{.*?^\}", node.script("capture"))
    assert function
    flags = (f"--advertise-client-urls={own(advertised)}", f"--listen-client-http-urls={own(separate)}")
    with subprocess.Popen(
        ["sh", "-c", "echo; read -r _", "etcd", *flags], stdin=subprocess.PIPE, stdout=subprocess.PIPE
    ) as etcd:
        assert etcd.stdout
        etcd.stdout.readline()
        script = f"{function[0]}\ngateway_of {own(CLIENT)}"
        found = subprocess.run(["dash"], input=script, text=True, capture_output=True, check=True).stdout
    assert found == f"{own(expected)}\n"
