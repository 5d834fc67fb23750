//! Converts a shard's state of a draw to the types of the `draw` crate.
//!
//! Call these functions on a blocking thread, because their running time grows with the number of entries.

use draw::{Manifest, Proof, PublicEntry, Signature};
use engine::access::{DrawContents, DrawEntry, DrawPhase};

/// Returns the public terms of a draw that no longer accepts entries.
pub fn draw_manifest(contents: &DrawContents) -> Manifest {
    let settings = &contents.view.settings;
    Manifest {
        product_group: contents.view.group.to_string(),
        beacon_chain_hash: settings.beacon_round.chain_hash,
        beacon_round: settings.beacon_round.round,
        closes_at_ms: settings.closes_at.0,
        stock: contents.stock.iter().map(|(product, &units)| (product.to_string(), units)).collect(),
    }
}

/// Returns the proof: the public document with which anyone can repeat the draw. Once the draw is done, the
/// proof includes the winners and the randomness beacon's signature that decided them. Returns `None` before
/// the commitment is recorded, and after the entries are purged.
///
/// The commitment and the winners come from the shard's state. Recomputing them would hide any difference
/// between the actual winners and those that the published algorithm selects.
pub fn build_proof(contents: DrawContents) -> Option<Proof> {
    let progress = contents.view.progress;
    let commitment = progress.commitment.filter(|_| progress.phase != DrawPhase::Purged)?;
    let signature = progress.signature.filter(|_| progress.phase == DrawPhase::Done);
    let winners = signature.map(|signature| {
        let winning_tickets: Vec<_> =
            contents.entries.iter().filter(|entry| entry.has_won).map(|entry| entry.ticket).collect();
        let ranking = draw::rank_tickets(&draw::compute_seed(&commitment, &signature), &winning_tickets);
        ranking.into_iter().map(|index| winning_tickets[index as usize]).collect()
    });
    let manifest = draw_manifest(&contents).to_json();
    let committed_late = contents.view.is_committed_late();
    Some(Proof {
        manifest,
        entries: public_entries(contents.entries),
        commitment,
        signature,
        winners,
        committed_late,
    })
}

pub(crate) fn compute_commitment(contents: DrawContents) -> [u8; 32] {
    draw::compute_commitment(&draw_manifest(&contents).to_json(), &public_entries(contents.entries))
}

/// Returns the `number` of each entry, in ranking order.
pub(crate) fn rank_entries(entries: &[DrawEntry], commitment: &[u8; 32], signature: &Signature) -> Vec<u32> {
    let ranking = draw::rank_tickets(
        &draw::compute_seed(commitment, signature),
        entries.iter().map(|entry| &entry.ticket),
    );
    ranking.into_iter().map(|index| entries[index as usize].number).collect()
}

fn public_entries(entries: Vec<DrawEntry>) -> Vec<PublicEntry> {
    let to_public_entry = |DrawEntry { ticket, product, quantity, .. }| PublicEntry {
        ticket,
        product_id: (*product).into(),
        quantity,
    };
    entries.into_iter().map(to_public_entry).collect()
}
