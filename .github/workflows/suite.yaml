name: Suite

on:
  workflow_call:
    inputs:
      target: {type: string, required: true}
      minutes: {type: number, required: true}

permissions:
  contents: read

jobs:
  suite:
    runs-on: ubuntu-24.04
    timeout-minutes: ${{ inputs.minutes }}
    # The tests install Debian's packages, and need root to create namespaces, mounts and cgroups.
    container:
      image: python:3.14-bookworm
      options: --privileged --init --cgroupns=host
      # The test cluster's container runtime cannot keep its overlays on the container's own overlay.
      volumes: [/tmp]
    env:
      # Any other skip fails the job. Hosted runners have cgroup v2, where the real kubeadm node is unproven.
      HOLDFAST_EXPECTED_SKIPS: |
        a real Kubernetes did not start on cgroup v2
        `make test-release` fetches
      PYTEST_ADDOPTS: --junitxml=.build/results.xml
      TARGET: ${{ inputs.target }}
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # the upgrade test deploys an earlier commit
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v3
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - uses: actions/cache@v6
        with:
          path: ~/.cache/uv
          key: suite-${{ hashFiles('requirements/*.txt') }}
      # The workspace belongs to the runner's user, not to root.
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: |
          # shellcheck disable=SC2086 # one target or several
          .ci/run $TARGET
      - if: failure()
        uses: actions/upload-artifact@v7
        with:
          name: results-${{ inputs.target }}
          path: .build/results.xml
          include-hidden-files: true
