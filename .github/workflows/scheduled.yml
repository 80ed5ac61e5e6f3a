# The suites that take too long for every commit. The release suite draws fresh seeds, so it can fail without a new commit.
name: Scheduled

on:
  schedule:
    - cron: "23 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: scheduled-${{ github.ref }}

jobs:
  release:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    strategy:
      fail-fast: false
      matrix:
        shard: [1, 2, 3, 4]
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
          # The upgrade test builds earlier releases from the history.
          fetch-depth: 0
      - uses: ./.github/actions/setup
        with:
          cache: release-${{ matrix.shard }}
      - run: npm test -- release --shard=${{ matrix.shard }}/${{ strategy.job-total }}

  versions:
    runs-on: ubuntu-24.04
    timeout-minutes: 40
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: ./.github/actions/setup
        with:
          cache: versions
      - uses: actions/setup-go@v6
        with:
          go-version-file: test/kit/kfake/go.mod
          cache-dependency-path: test/kit/kfake/go.sum
      - run: npm test -- versions
