# Checked with actionlint, but it has not run on GitHub yet.
name: CI
on:
  push:
    branches: [main]
    tags: ["v*"]
  pull_request:
permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    container:
      # Debian 12 with git, without which the checkout would not be a repository.
      image: buildpack-deps:bookworm-scm
      # The tests make network namespaces and mounts, and need orphaned processes to be reaped.
      options: --privileged --init
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
          # The linters and the tests compare with the last release, and build it.
          fetch-depth: 0
      - run: git config --system safe.directory "$GITHUB_WORKSPACE"
      - uses: ./.github/actions/toolchain
      - run: bash .ci/run

  package:
    if: github.ref_type == 'tag'
    needs: test
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    container:
      image: buildpack-deps:bookworm-scm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - run: git config --system safe.directory "$GITHUB_WORKSPACE"
      - uses: ./.github/actions/toolchain
      - run: tools/test --release packages
      - uses: actions/upload-artifact@v4
        with:
          name: pando-${{ github.ref_name }}
          if-no-files-found: error
          path: |
            build-package/*.deb
            build-package/*.tar.gz
            build-package/SHA256SUMS
