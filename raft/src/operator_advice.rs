//! Operator advice that is appended to storage and membership errors.
//!
//! The advice never suggests putting back an older copy of a node's files. The node would silently lose the
//! Raft votes and log entries that it acknowledged after the copy was made.

pub const MISSING_FILES_ADVICE: &str = "if the files were only moved, put them back (never an older copy); otherwise replace this node with a \
     new one; the other nodes continue without it (on a single node, use `flashsale restore`)";
pub(crate) const CORRUPT_FILES_ADVICE: &str = "do not restore an older copy; replace this node with a new one; the other nodes continue without it \
     (on a single node, use `flashsale restore`)";
