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
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version: "3.13"
      - uses: actions/cache@v5
        with:
          path: |
            ~/.cache/uv
            .mypy_cache
          key: quick-${{ hashFiles('requirements/*.txt') }}
      - run: make check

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
    uses: ./.github/workflows/suite.yaml
    with:
      target: test-all
      minutes: 180
