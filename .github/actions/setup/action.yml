name: Set up
description: Installs Node and Java, and restores what scripts/setup.sh downloads or builds. Each npm script then runs the setup that it needs.

inputs:
  cache:
    description: Names the cache. The first job to finish writes it, so only jobs that need the same downloads may share a name.
    required: true

runs:
  using: composite
  steps:
    - uses: actions/setup-node@v5
      with:
        node-version: 26
        cache: npm
    - uses: actions/setup-java@v5
      id: java
      with:
        distribution: temurin
        java-version: 25
    # The brokers' class archive fits only the JDK that wrote it.
    - uses: actions/cache@v5
      with:
        path: |
          .tools/addon
          .tools/kafka
        key: tools-${{ inputs.cache }}-${{ runner.os }}-${{ runner.arch }}-${{ steps.java.outputs.version }}-${{ hashFiles('package-lock.json', 'scripts/versions.json', 'scripts/*.sh') }}
