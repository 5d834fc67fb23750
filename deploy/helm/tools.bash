# Sourced by the chart's scripts, from the repository's root.

fail() {
    printf '%s: %s\n' "$0" "$1" >&2
    exit 1
}

# Usage: use_conda PACKAGE VERSION
# Installs the package into Cargo's target directory, and puts its programs first on the path.
use_conda() {
    local prefix
    prefix=$(realpath -m "${CARGO_TARGET_DIR:-target}/borrowed/$1-$2")
    [ -d "$prefix/bin" ] ||
        micromamba create --quiet --yes --prefix "$prefix" --override-channels --channel conda-forge "$1=$2" ||
        fail "cannot install $1 $2 from conda-forge; install micromamba, and check the network"
    PATH=$prefix/bin:$PATH
}

# These scripts must never reach the caller's own cluster.
export KUBECONFIG=/dev/null
unset "${!HELM_@}" "${!KUBERNETES_@}"

use_conda kubernetes-helm 4.2.0
