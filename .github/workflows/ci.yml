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
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: 24
      - uses: actions/setup-java@v5
        with:
          distribution: temurin
          java-version: 21
      # The setup may install the libraries for the native add-on, and fetches Kafka's brokers with the runner's Maven.
      - run: bash .ci/run
