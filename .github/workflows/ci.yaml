name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    # The tests install Debian's packages, and need root to create namespaces, mounts and cgroups.
    container:
      image: python:3.13-bookworm
      options: --privileged --init --cgroupns=host
      # The test cluster's container runtime cannot keep its overlays on the container's own overlay.
      volumes: [/tmp]
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the upgrade test deploys an earlier commit
          persist-credentials: false
      # Without micromamba, the tests on a real Kubernetes and MinIO are skipped.
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      # The workspace belongs to the runner's user, not to root.
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: .ci/run
