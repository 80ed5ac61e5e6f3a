# The stages of .ci/run and the whole long suite, in parallel.
name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

# A new commit cancels the run for the previous one, except on main.
concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  quick:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: ./.github/actions/setup
        with:
          cache: quick
      - run: npm test

  long:
    runs-on: ubuntu-24.04
    timeout-minutes: 25
    strategy:
      fail-fast: false
      matrix:
        shard: [1, 2, 3]
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: ./.github/actions/setup
        with:
          cache: long
      - run: npm test -- long --shard=${{ matrix.shard }}/${{ strategy.job-total }}

  slice:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
          # The upgrade test builds earlier releases from the history.
          fetch-depth: 0
      - uses: ./.github/actions/setup
        with:
          cache: long
      - run: npm test -- slice
