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
        areas: [slow, recovery, s3 stripe conformance clients gate identity deployment benchmarks, hosts, fuzz, sinks]
    runs-on: ubuntu-24.04
    # The scripts install Debian's packages, which needs Debian and root.
    container:
      image: rust:1.100-bookworm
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
          node-version: 26
      - uses: mamba-org/setup-micromamba@v3
      # The builds of actions/setup-python need the runner's C library, which is newer than the container's.
      - name: Install Python
        run: |
          micromamba create --quiet --yes --prefix /opt/python --override-channels --channel conda-forge \
            "python=$(cat .python-version)" pip
          echo /opt/python/bin >>"$GITHUB_PATH"
      - if: contains(matrix.areas, 'clients') || contains(matrix.areas, 'stripe')
        uses: actions/setup-go@v7
        with:
          go-version: "1.27"
          cache: false
      - if: contains(matrix.areas, 'clients') || contains(matrix.areas, 'sinks')
        name: Install Java and Maven
        env:
          MAVEN: 3.10.3
          MAVEN_SHA256: b1700e1b386c37af31b844749c33b478b7074646af6bd7f399eede47538176a1
        run: |
          micromamba create --quiet --yes --prefix /opt/java --override-channels --channel conda-forge openjdk=25
          curl --fail --silent --show-error --location --output /opt/maven.tar.gz \
            "https://repo.maven.apache.org/maven2/org/apache/maven/apache-maven/$MAVEN/apache-maven-$MAVEN-bin.tar.gz"
          echo "$MAVEN_SHA256 /opt/maven.tar.gz" | sha256sum --check
          tar --extract --directory /opt --file /opt/maven.tar.gz
          printf '%s\n' /opt/java/lib/jvm/bin "/opt/apache-maven-$MAVEN/bin" >>"$GITHUB_PATH"
      - run: .ci/areas ${{ matrix.areas }}
