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
        step: [lint, test, unit, system, slow, simulation, seeds]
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
          # The upgrade tests build the last release from the history.
          fetch-depth: 0
          persist-credentials: false
      - &trust
        run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      # Helm, Kubernetes and rclone come from conda-forge.
      - &micromamba
        uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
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
        job: [mutants, upgrade, nemesis, ha-faults, app-faults, javascript-faults, go,
              redis-long, limits, kubernetes, backup-seeds, cluster-seeds-long,
              operator-seeds, plain-swift, outside-package, api-docs, fuzz, sessions, postgresql,
              thread-sanitizer, address-sanitizer,
              proof-0, proof-1, proof-2, proof-3, proof-4, proof-5, proof-6, proof-7, proof-8, proof-9]
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    container: *container
    steps:
      - *checkout
      - *trust
      - *micromamba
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
      - uses: actions/upload-artifact@v4
        with:
          name: kvstore-${{ github.ref_name }}
          path: dist
          if-no-files-found: error

  # Each architecture builds on its own machine, because compiling Swift under emulation takes hours.
  image:
    needs: packages
    strategy:
      matrix:
        include:
          - {architecture: amd64, runner: ubuntu-24.04}
          - {architecture: arm64, runner: ubuntu-24.04-arm}
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 90
    permissions:
      contents: read
      packages: write
    steps:
      - *checkout
      - &names
        name: Derive the names from the repository and the tag
        run: |
          echo "IMAGE=ghcr.io/${GITHUB_REPOSITORY,,}" >> "$GITHUB_ENV"
          echo "VERSION=${GITHUB_REF_NAME#v}" >> "$GITHUB_ENV"
      - run: >-
          docker build -f docker/Dockerfile --build-arg KV_COMMIT="$GITHUB_SHA" -t kvstore
          --label org.opencontainers.image.source="$GITHUB_SERVER_URL/$GITHUB_REPOSITORY" .
      - run: Tests/System/Packages/image kvstore
      - run: docker tag kvstore kvstore:local && Tests/System/Packages/compose
      - &login
        run: docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<< "$TOKEN"
        env:
          TOKEN: ${{ github.token }}
      - run: |
          docker tag kvstore "$IMAGE:$VERSION-${{ matrix.architecture }}"
          docker push "$IMAGE:$VERSION-${{ matrix.architecture }}"

  release:
    needs: image
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    permissions:
      contents: write
      packages: write
    steps:
      - *checkout
      - *names
      - *login
      - uses: actions/download-artifact@v4
        with:
          name: kvstore-${{ github.ref_name }}
          path: dist
      - run: Sources/Packaging/chart "$IMAGE" dist
      - run: sha256sum kvstore* > SHA256SUMS
        working-directory: dist
      - run: docker buildx imagetools create --tag "$IMAGE:$VERSION" "$IMAGE:$VERSION-amd64" "$IMAGE:$VERSION-arm64"
      # Helm uses Docker's credentials.
      - run: helm push "dist/kvstore-$VERSION.tgz" "oci://$IMAGE/charts"
      - run: >-
          gh release create "$GITHUB_REF_NAME" dist/* --verify-tag --title "kvstore $VERSION"
          --notes "Image: \`$IMAGE:$VERSION\`. Helm chart: \`oci://$IMAGE/charts/kvstore\`. See CHANGELOG.md for the changes."
        env:
          GH_TOKEN: ${{ github.token }}
