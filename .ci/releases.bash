# The releases' commits, oldest first. Sourced by .ci/extended and deploy/hosts/check, from the repository's root.

# shellcheck disable=SC2034 # Those scripts read it.
releases=(6b473bf abec8ad1 06e13bc5 0e699cee a1abcd26 5937b501 12d7e4cb)

# Sets `source` to a directory with the files of FLASHSALE_RELEASE.
extract_release() {
    if ! git cat-file -e "$FLASHSALE_RELEASE^{commit}"; then
        echo "commit $FLASHSALE_RELEASE is missing; run 'git fetch --unshallow'" >&2
        exit 1
    fi
    source=$(realpath -m "$CARGO_TARGET_DIR/released/$FLASHSALE_RELEASE")
    mkdir -p "$source"
    git archive "$FLASHSALE_RELEASE" | tar -x -C "$source"
}
