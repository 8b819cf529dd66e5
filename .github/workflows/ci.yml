name: CI

on:
  push:
    branches: [main]
    tags: ["v*"]
  pull_request:
  workflow_dispatch:
    inputs:
      job:
        description: "Long job: nemesis, upgrade, mutants, or proof-0 to proof-9. By default, the commit hash selects it."
        type: string

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    container:
      image: swift:6.3-bookworm
      # Fault injection creates network namespaces and mounts small file systems. --init reaps killed servers.
      options: --privileged --init
    steps:
      - uses: actions/checkout@v5
        with:
          # The upgrade test builds the last release from the history.
          fetch-depth: 0
          persist-credentials: false
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: .ci/run
        env:
          CI_JOB: ${{ inputs.job }}

  packages:
    if: github.ref_type == 'tag'
    needs: test
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    container: swift:6.3-bookworm
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: .ci/install-packages make
      - run: make packages
      - name: Check that the tag matches the version
        run: test "$GITHUB_REF_NAME" = "v$(Sources/Packaging/version .build/release/kv)"
      - run: Tests/System/Packages/run
      - name: Collect the packages
        run: |
          mkdir dist
          cp .build/kvstore_*.deb .build/kvstore-*.tar.gz .build/kvstore-*.whl dist
          cd dist
          sha256sum kvstore* > SHA256SUMS
      - uses: actions/upload-artifact@v4
        with:
          name: kvstore-${{ github.ref_name }}
          path: dist
          if-no-files-found: error
