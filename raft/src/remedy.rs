//! Operator advice that is appended to storage and membership errors.
//!
//! It never suggests restoring files from a backup: an older copy silently loses votes and entries that were
//! acknowledged since.

/// Advice for missing files.
pub const FOR_MISSING_FILES: &str = "if the files were only moved, put them back (never an older copy); otherwise replace this node with a \
     new one; the other nodes continue without it (on a single node, use `flashsale restore`)";
/// Advice for corrupt files.
pub(crate) const FOR_CORRUPT_FILES: &str = "do not restore an older copy; replace this node with a new one; the other nodes continue without it \
     (on a single node, use `flashsale restore`)";
