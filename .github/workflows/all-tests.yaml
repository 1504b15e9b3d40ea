name: All tests

on:
  workflow_call:

permissions:
  contents: read

jobs:
  parts:
    name: part ${{ matrix.part }}
    strategy:
      fail-fast: false
      matrix:
        part: [1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13]
    uses: ./.github/workflows/suite.yaml
    with:
      target: test-all PART=${{ matrix.part }}
      minutes: 60
