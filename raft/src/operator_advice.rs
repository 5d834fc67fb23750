//! Operator advice that is appended to storage and membership errors.
//!
//! The advice never suggests putting back an older copy of a node's files. The node would silently lose the
//! Raft votes and log entries that it acknowledged after the copy was made.

pub const MISSING_FILES_ADVICE: &str = "if the files were only moved, put them back (never an older copy); otherwise run `flashsale \
     cluster rejoin` for it, or replace this node with a new one; the other nodes continue without it (on a single node, use `flashsale restore`)";
pub(crate) const CORRUPT_FILES_ADVICE: &str = "do not restore an older copy; run `flashsale cluster rejoin` for it, or replace this \
     node with a new one; the other nodes continue without it (on a single node, use `flashsale restore`)";
/// The quorum is not always right. A node that was started from an older copy forms one with a node that lagged.
pub const ONLY_COPY_ADVICE: &str = "if another node was started from an older copy of its disk, or `cluster accept-loss` was run, this \
     directory may hold the only copy of acknowledged orders: list them with `flashsale backup --from-data`, as \
     docs/operate/recovery.md#list-the-orders-of-a-stopped-node describes";
