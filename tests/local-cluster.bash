# A local cluster for checks that are scripts, to be sourced by them. It is gone when the script ends, and so is `$work`, a
# directory for whatever else a check needs.
#
# FLASHSALE names the binary; without it, the debug build is taken. `begin OPTION...` starts `flashsale up` with more options, and
# sets `port`, which is the first node's (the other two have the next ones), and `admin`, a token that may do everything.

work=$(mktemp -d)

fail() {
    printf 'failed: %s\n' "$1" >&2
    exit 1
}

end() {
    [ -z "${cluster:-}" ] || { kill -INT "$cluster" && wait "$cluster"; } || true
    rm -rf "$work"
}
trap end EXIT

begin() {
    local root flashsale
    root=$(dirname "${BASH_SOURCE[0]}")/..
    flashsale=$(realpath "${FLASHSALE:-${CARGO_TARGET_DIR:-$root/target}/debug/flashsale}")
    [ -x "$flashsale" ] || fail "there is no $flashsale: build it with cargo build --features test-build, or name another in FLASHSALE"
    : >"$work/up.log"
    "$flashsale" up --http-port 0 --data "$work/cluster" "$@" >"$work/up.log" 2>&1 &
    cluster=$!
    until grep -qx ready "$work/up.log"; do
        kill -0 "$cluster" 2>/dev/null || fail "the cluster ended: $(cat "$work/up.log")"
        sleep 0.1
    done
    [[ $(cat "$work/up.log") =~ http://127\.0\.0\.1:([0-9]+) ]] || fail "the cluster does not say where it is"
    port=${BASH_REMATCH[1]}
    admin=$(cat "$work/cluster/admin.token")
}
