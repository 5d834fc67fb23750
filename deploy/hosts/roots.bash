# Sourced by deploy/hosts/check. Installs Debian 13 in two directories, so that no package is installed on this machine.

# What the Dockerfile's last stage installs. The tests have no network, so its base image has them already.
image_packages=ca-certificates,libssl3t64
host_packages=(containerd containernetworking-plugins curl dbus docker-cli docker-compose docker.io iproute2 iptables
    nftables openssl procps python3 runc systemd systemd-container systemd-sysv)

# Usage: install_roots DIRECTORY
# Creates DIRECTORY/image, which stands in for debian:trixie-slim, and DIRECTORY/host, in which the tests run.
install_roots() {
    local roots=$1 wanted="$image_packages ${host_packages[*]}"
    [ "$(cat "$roots/packages" 2>/dev/null)" != "$wanted" ] || return 0
    rm -rf --one-file-system "$roots"
    unpack debootstrap "$roots/debootstrap" || fail "cannot download debootstrap; this check needs Debian's apt"

    # Mounts and processes of the installation end with these namespaces.
    local isolated=(unshare --mount --pid --fork --kill-child --mount-proc --uts --ipc)
    DEBOOTSTRAP_DIR=$roots/debootstrap/usr/share/debootstrap "${isolated[@]}" "$roots/debootstrap/usr/sbin/debootstrap" \
        --variant=minbase --include="$image_packages" trixie "$roots/image" >/dev/null ||
        fail "debootstrap failed; see $roots/image/debootstrap/debootstrap.log"
    rm "$roots"/image/var/cache/apt/archives/*.deb

    cp --archive "$roots/image" "$roots/host"
    # shellcheck disable=SC2016 # The inner shell expands the variables.
    "${isolated[@]}" chroot "$roots/host" env -i PATH=/usr/sbin:/usr/bin DEBIAN_FRONTEND=noninteractive sh -ec '
        mount -t proc proc /proc
        apt-get update
        apt-get install --yes --no-install-recommends "$@"
        apt-get clean
        systemctl disable containerd.service docker.service docker.socket
    ' sh "${host_packages[@]}" >"$roots/host.log" 2>&1 || fail "cannot install the host's packages; see $roots/host.log"

    # Without sources, the Dockerfile's `apt-get update` needs no network.
    : >"$roots/image/etc/apt/sources.list"
    echo "$wanted" >"$roots/packages"
}
