//! Hashes and ranks the entries of a draw, and selects the winners. Do not change which bytes are hashed, or
//! the published proofs of earlier draws will no longer verify.

use std::collections::BTreeMap;
use std::io::Write;

use smol_str::SmolStr;

use crate::{Sha256, Signature, Ticket, sha256};

/// The public part of a buyer's entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PublicEntry {
    pub ticket: Ticket,
    pub product_id: SmolStr,
    pub quantity: u32,
}

/// Returns the hash that fixes a draw's parameters (`manifest_json`) and entries before the winners are
/// drawn. `entries` must be sorted by ticket.
pub fn compute_commitment<'a>(
    manifest_json: &str,
    entries: impl IntoIterator<Item = &'a PublicEntry>,
) -> [u8; 32] {
    let mut hasher = Sha256::new();
    hasher.update(b"flashsale-draw-v1");
    hasher.update(&sha256(&[manifest_json.as_bytes()]));
    let mut line = Vec::new();
    for entry in entries {
        line.resize(2 * entry.ticket.len(), 0);
        hex::encode_to_slice(entry.ticket, &mut line).expect("two digits for each byte");
        writeln!(line, ",{},{}", entry.product_id, entry.quantity).expect("writing to memory succeeds");
        hasher.update(&line);
    }
    hasher.finish()
}

/// Returns the seed of the ranking. `signature` comes from a public randomness beacon, and must have passed
/// [`BeaconChain::verify`](crate::BeaconChain::verify).
pub fn compute_seed(commitment: &[u8; 32], signature: &Signature) -> [u8; 32] {
    sha256(&[commitment, &sha256(&[signature])])
}

/// Returns the indexes of `tickets` in ranking order, best first.
pub fn rank_tickets<'a>(seed: &[u8; 32], tickets: impl IntoIterator<Item = &'a Ticket>) -> Vec<u32> {
    let keys = tickets.into_iter().map(|ticket| sha256(&[seed, ticket]));
    let mut keys: Vec<([u8; 32], u32)> = keys.zip(0..).collect();
    keys.sort_unstable();
    keys.iter().map(|&(_, index)| index).collect()
}

/// Returns the indexes of the winning `entries`, in the order of `ranking`.
///
/// An entry loses if its quantity exceeds the remaining stock, but a later, smaller entry can still win.
pub fn select_winners(stock: &BTreeMap<String, u64>, entries: &[PublicEntry], ranking: &[u32]) -> Vec<u32> {
    let mut remaining = stock.clone();
    let wins = |index: &u32| {
        let entry = &entries[*index as usize];
        let quantity = u64::from(entry.quantity);
        let units = remaining.get_mut(entry.product_id.as_str()).filter(|units| **units >= quantity);
        units.map(|units| *units -= quantity).is_some()
    };
    ranking.iter().copied().filter(wins).collect()
}
