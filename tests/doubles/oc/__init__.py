"""A stand-in for `oc`, the client on an OpenShift control-plane host.

It is a real HTTP client of the API server in its kubeconfig: either our double, or a real server, against which
tests/contract compares it with kubectl. It supports get (-o json, name, wide, jsonpath=; -n, -A, -l, --field-selector,
--ignore-not-found, --no-headers, --raw), patch --type=merge (also --local), delete (waits for finalizers,
--wait=false), apply and create -f - (JSON), adm certificate approve and deny, --kubeconfig and --request-timeout.
Its output, streams and exit codes match kubectl 1.20. Anything else fails.

It imports only the standard library, because it runs on a machine that has only Python and these sources.
"""
