name: CI

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  quick:
    name: make check
    if: github.event_name != 'schedule'
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    env:
      HOLDFAST_EXPECTED_SKIPS: starts a program or a server
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-python@v7
        with:
          python-version-file: .python-version
      - uses: actions/cache@v6
        with:
          path: |
            ~/.cache/uv
            .mypy_cache
          key: quick-${{ hashFiles('requirements/*.txt') }}
      - run: make check

  macos:
    name: the wheel on macOS, with a local etcd
    if: github.event_name != 'schedule'
    runs-on: macos-15
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: brew install etcd uv
      - run: uv build --wheel
      - run: uv tool install --python 3.15 --constraints requirements/development.txt --no-build dist/*.whl
      - run: PATH="$(uv tool dir --bin):$PATH" .ci/own_etcd.sh

  full:
    name: make test test-rest
    if: github.event_name != 'schedule'
    uses: ./.github/workflows/suite.yaml
    with:
      target: test test-rest
      minutes: 45

  nightly:
    name: make test-all
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    uses: ./.github/workflows/all-tests.yaml

  releases:
    name: Kubernetes ${{ matrix.release }}
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    strategy:
      fail-fast: false
      matrix:
        include:
          - {release: "1.34", previous: "1.33"}
          - {release: "1.37", previous: "1.36"}
    uses: ./.github/workflows/suite.yaml
    with:
      target: test-release RELEASE=${{ matrix.release }} PREVIOUS=${{ matrix.previous }}
      minutes: 90
