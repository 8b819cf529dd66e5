name: CI

on:
  push:
    branches: [main]
    tags: ["v*"]
  pull_request:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  test:
    strategy:
      fail-fast: false
      matrix:
        step: [lint, test, unit, system, seeds]
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    container: &container
      image: swift:6.3-bookworm
      # Fault injection creates network namespaces and mounts small file systems. --init reaps killed servers.
      options: --privileged --init
    steps:
      - &checkout
        uses: actions/checkout@v5
        with:
          # The upgrade test builds the earlier releases from the history.
          fetch-depth: 0
          persist-credentials: false
      - &trust
        run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: .ci/run ${{ matrix.step }}
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: logs-${{ matrix.step }}
          path: .build/test-logs
          include-hidden-files: true

  long:
    if: github.ref_type == 'tag' || github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    strategy:
      fail-fast: false
      matrix:
        job: [mutants, upgrade, nemesis, ha-faults, app-faults, redis-long, limits, backup-seeds, cluster-seeds-long,
              proof-0, proof-1, proof-2, proof-3, proof-4, proof-5, proof-6, proof-7, proof-8, proof-9]
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    container: *container
    steps:
      - *checkout
      - *trust
      # The run's number gives each night new seeds, even without a new commit.
      - run: SEED=$((GITHUB_RUN_NUMBER * 100000)) .ci/run long
        env:
          CI_JOB: ${{ matrix.job }}
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: logs-${{ matrix.job }}
          path: .build/test-logs
          include-hidden-files: true

  packages:
    if: github.ref_type == 'tag'
    needs: [test, long]
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    container: swift:6.3-bookworm
    steps:
      - *checkout
      - *trust
      - run: .ci/install-packages make
      - run: make packages
      - name: Check that the tag matches the version
        run: test "$GITHUB_REF_NAME" = "v$(Sources/Packaging/version .build/release/kv)"
      - run: Tests/run packages
      - name: Collect the packages
        run: |
          mkdir dist
          cp .build/kvstore*.deb .build/kvstore-*.tar.gz .build/kvstore-*.whl dist
          cd dist
          sha256sum kvstore* > SHA256SUMS
      - uses: actions/upload-artifact@v4
        with:
          name: kvstore-${{ github.ref_name }}
          path: dist
          if-no-files-found: error
