#!/bin/sh
# Installs the node whose directory this is, and starts it under systemd. Run it as root, with the node's volume mounted.
# A later run installs changed files, and keeps each old one with the ending ~. It does not restart the node.
set -eu
cd "$(dirname "$0")"
node=@NODE@
mark=@MARK@
unit=flashsale@$node

if ! systemctl cat "$unit" >/dev/null 2>&1; then
    if [ ! -x /usr/local/bin/flashsale ]; then
        echo "install a package of flashsale first, or copy its binary to /usr/local/bin" >&2
        exit 1
    fi
    install -D -m 644 flashsale.sysusers /etc/sysusers.d/flashsale.conf
    install -m 644 flashsale@.service /etc/systemd/system/
fi
systemd-sysusers

# A later run must not mark the empty mount point of a volume that is missing.
if ! systemctl is-enabled --quiet "$unit"; then
    mkdir -p "$(dirname "$mark")"
    touch "$mark"
fi

install -d -m 755 /etc/flashsale
install -d -m 750 -g flashsale /etc/flashsale/tls
install -b -C -m 640 -g flashsale tls/* /etc/flashsale/tls/
install -b -C -m 600 tokens.env /etc/flashsale/
install -b -C -m 644 cluster.toml /etc/flashsale/

# This finds a missing mark, and any other file that the configuration names.
report=$(
    set -a
    # shellcheck source=/dev/null
    . ./tokens.env
    PATH=$PATH:/usr/local/bin flashsale config check --config /etc/flashsale/cluster.toml --node "$node"
)
echo "$report" | sed -n '/^warning/p'

systemctl daemon-reload
systemctl enable --now "$unit"
echo "installed node $node; follow its log with: journalctl -fu $unit"
