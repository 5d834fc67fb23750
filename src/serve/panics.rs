//! The node's panic policy.

/// Installs a hook that aborts the process on any panic outside a tokio task.
///
/// Tasks handle their own panics: the gateway returns an error response, critical tasks such as the shard
/// actors exit the process, lists are rebuilt and connections are reopened. A panic elsewhere, such as in the
/// log writer, would leave a partly working node that its peers still count towards a quorum.
pub(super) fn install_abort_hook() {
    let previous_hook = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        previous_hook(panic);
        if tokio::task::try_id().is_none() {
            std::process::abort();
        }
    }));
}
