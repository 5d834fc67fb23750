name: Areas

on:
  schedule:
    - cron: "17 3 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  areas:
    strategy:
      fail-fast: false
      matrix:
        # Most areas in a job share one build.
        areas: [slow, recovery, s3 stripe conformance clients gate deployment benchmarks, hosts, fuzz, sinks]
    runs-on: ubuntu-24.04
    # The scripts install Debian's packages, which needs Debian and root.
    container:
      image: rust:1.95-bookworm
      # The full-disk tests need `unshare` and `mount`, which Docker denies by default. Without --init, nothing would
      # reap the children of the processes that tests kill.
      options: --privileged --init
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
          # The chart's check reads the released manifests from the history.
          fetch-depth: 0
      # The checkout belongs to the runner's user, so git would refuse to read it as root.
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      # PostgreSQL's full-disk test does not run as root, and Ubuntu lets only root mount in a user namespace.
      - if: matrix.areas == 'sinks'
        run: echo 0 >/proc/sys/kernel/apparmor_restrict_unprivileged_userns
      - uses: actions/setup-node@v7
        with:
          node-version: 22
      - uses: mamba-org/setup-micromamba@v3
      - run: apt-get update && apt-get install --yes --no-install-recommends python3-pip python3-venv
      - run: .ci/areas ${{ matrix.areas }}
