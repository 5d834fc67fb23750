//! What to do with a node whose files are not what it wrote, as the last words of an error.
//!
//! Never "restore them": a copy from yesterday forgot votes and entries that were acknowledged since, and nobody would
//! notice.

/// When something that was there is not.
pub(crate) const MISSING: &str = "bring back these very files if they are only elsewhere, never an older copy; or replace \
                                  this node by a new one: the others go on without it (on a single node, use `flashsale restore`)";
/// When something is not what was written.
pub(crate) const DAMAGED: &str = "put no older copy in its place, and replace this node by a new one: the others go on \
                                  without it (on a single node, use `flashsale restore`)";
/// When the configured number of nodes differs from the cluster's.
pub(crate) const RESIZE: &str =
    "to change the number of nodes, run `flashsale backup`, then `flashsale restore` into a new cluster";
