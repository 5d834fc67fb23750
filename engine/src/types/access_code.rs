//! Access codes, which admit a buyer ahead of a queue or unlock hidden products. Codes with the same terms form a set.

use bincode::{Decode, Encode};

use super::text::{CodeSetName, GroupId, ProductId};
use super::time::UnixMillis;
use crate::codec::OmittedIfDefault;

/// A keyed hash of a code and its group. The gateway computes it, so that no log entry has the code.
pub type CodeHash = [u8; 16];

#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct CodeCommand {
    pub group: GroupId,
    pub action: CodeAction,
}

#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum CodeAction {
    /// Creates a set, or changes the terms of all its codes.
    PutSet(CodeSetName, CodeTerms),
    /// Deletes a set and its codes.
    DeleteSet(CodeSetName),
    /// Adds the codes that the set does not have yet.
    Add(CodeSetName, Vec<CodeHash>),
    /// Revokes codes of any sets. They stay stored, so that adding them again does not revive them.
    Revoke(Vec<CodeHash>),
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct CodeTerms {
    /// How many holds and orders each code allows. `None` means any number.
    pub max_uses: Option<u32>,
    pub valid_from: Option<UnixMillis>,
    pub valid_until: Option<UnixMillis>,
    /// Whether an order returns its use once it is refunded in full and all its units are back on sale.
    pub is_reusable_after_refund: OmittedIfDefault<bool>,
    pub skips_queue: bool,
    pub extension: CodeTermsExtension,
    /// The hidden products that the codes allow to reserve.
    pub unlocks: Vec<ProductId>,
}

crate::extension! {
    #[derive(Copy)]
    pub struct CodeTermsExtension {
        /// Whether the codes allow to reserve before the opening, without a turn.
        1 => pub is_trial: bool,
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct CodeSetView {
    pub group: GroupId,
    pub name: CodeSetName,
    pub terms: CodeTerms,
    /// Includes the revoked codes.
    pub code_count: u32,
    pub revoked_count: u32,
    /// The holds and orders that were made with the codes.
    pub use_count: u64,
}

/// The result of a [`CodeCommand`].
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct CodeChange {
    /// `None` after [`CodeAction::Revoke`].
    pub set: Option<CodeSetView>,
    /// The codes that were added or revoked.
    pub changed_count: u32,
}

#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct CodeView {
    pub set: CodeSetView,
    pub use_count: u32,
    pub problem: Option<CodeProblem>,
}

/// Why a code cannot be used. If several apply, the one declared first is reported.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub enum CodeProblem {
    Unknown,
    Revoked,
    NotYetValid,
    Expired,
    UsedUp,
}

/// Describes the texts that [`normalize`] accepts.
pub const EXPECTED_CODE: &str = "a code of 1 to 64 characters, not counting spaces and hyphens";

/// Returns the form in which codes are compared: in capitals, without spaces and hyphens. Stored hashes depend on
/// it, so it must never change.
pub fn normalize(text: &str) -> Option<String> {
    // Mail programs and word processors insert other dashes and invisible characters.
    let is_ignored = |c: char| {
        c.is_whitespace()
            || matches!(c, '-' | '\u{ad}' | '\u{200b}'..='\u{2015}' | '\u{2060}' | '\u{2212}' | '\u{feff}')
    };
    let code: String =
        text.chars().filter(|&c| !is_ignored(c)).take(65).flat_map(char::to_uppercase).collect();
    ((1..=64).contains(&code.chars().count()) && !code.contains(char::is_control)).then_some(code)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn case_spaces_and_hyphens_do_not_matter() {
        for text in ["FANCLUB24", "fan-club-24", " Fan Club\u{a0}24\n", "fan\u{2013}club\u{200b}\u{2011}24"] {
            assert_eq!(normalize(text).as_deref(), Some("FANCLUB24"), "{text:?}");
        }
        assert_eq!(normalize("grüße").as_deref(), Some("GRÜSSE"));
        for text in ["", " - ", "a\0", &"x".repeat(65)] {
            assert_eq!(normalize(text), None, "{text:?}");
        }
    }
}
