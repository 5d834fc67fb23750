//! Checks that a sale through a queue or a draw was fair, using only what its buyers could see.

use std::collections::BTreeSet;
use std::fmt;

use cli::admin_client::ApiRequest;
use cli::up::LocalCluster;
use draw::{BeaconChain, Proof, VerifyOptions};
use serde::Serialize;

use super::Error;
use super::queue_or_draw::product_group_path;
use super::sale_plan::{AccessMode, DemoPlan};
use crate::loadgen::{self, ClientStats, EntrantRecord, QueueOrDrawStats};

/// Maximum number of violations to report, because one fault can affect every buyer.
const VIOLATIONS_MAX: usize = 10;

/// The result of the fairness check. Its JSON field names are a stable interface.
#[derive(Debug, Serialize)]
pub(super) struct FairnessReport {
    mode: AccessMode,
    ok: bool,
    pub(super) violations: Vec<String>,
    /// The number of buyers who joined the queue or entered the draw.
    joined: usize,
    polls: u64,
    /// The number of buyers who were admitted from the queue or won the draw.
    selected: usize,
    /// The number of buyers on the waitlist who were offered a reservation.
    offers: usize,
    /// The number of buyers who got a reservation or an order without an admission, a win or a waitlist
    /// offer.
    bypassed: usize,
    /// Whether the demo confirmed that the draw's entries were fixed before anyone could know the winners.
    /// For that, it must see the entries' hash before the draw's random value is due. Null for a queue.
    timing_checked: Option<bool>,
}

pub(super) async fn verify(
    mode: AccessMode,
    cluster: &LocalCluster,
    stats: &ClientStats,
) -> Result<FairnessReport, Error> {
    let api = cluster.api_client()?;
    let entrant_stats = &stats.queue_or_draw_stats;
    let orders = loadgen::fetch_orders(&api, DemoPlan::PRODUCT_ID).await?;
    let mut unauthorized_buyers: BTreeSet<_> =
        orders.iter().map(|order| &*order.buyer_id).chain(stats.buyers_with_holds()).collect();
    unauthorized_buyers.retain(|&id| {
        !entrant_stats
            .buyers
            .get(id)
            .is_some_and(|buyer| buyer.was_admitted_or_won || buyer.has_waitlist_reservation)
    });
    let mut violations: Vec<_> =
        unauthorized_buyers.iter().map(|id| format!("{id} got a unit without admission")).collect();

    if mode == AccessMode::Draw {
        let path = cluster.cluster_dir.file_path("proof.json");
        api.download(&ApiRequest::get(product_group_path("/draw/proof")), &path).await?;
        let read = |path| std::fs::read(path).map_err(|source| Error::ReadDrawProof { source });
        let proof = read(path)?;
        let beacon_info_json = read(cluster.cluster_dir.randomness_beacon_info_path())?;
        violations.extend(
            check_proof(&proof, &beacon_info_json, entrant_stats).err().map(|error| format!("draw: {error}")),
        );
    }

    violations.extend(entrant_stats.violations.iter().cloned());
    violations.truncate(VIOLATIONS_MAX);
    Ok(FairnessReport {
        mode,
        ok: violations.is_empty(),
        violations,
        joined: entrant_stats.buyers.len(),
        polls: entrant_stats.poll_count,
        selected: entrant_stats.buyers.values().filter(|buyer| buyer.was_admitted_or_won).count(),
        offers: entrant_stats.buyers.values().filter(|buyer| buyer.has_waitlist_reservation).count(),
        bypassed: unauthorized_buyers.len(),
        timing_checked: (mode == AccessMode::Draw).then_some(entrant_stats.entries_hash.is_some()),
    })
}

/// Verifies the draw's published proof, and compares its ranking with the tickets, wins and waitlist offers
/// that the buyers got.
fn check_proof(
    proof: &[u8],
    beacon_info_json: &[u8],
    entrant_stats: &QueueOrDrawStats,
) -> Result<(), Box<dyn std::error::Error>> {
    let mut proof = Proof::from_json(proof)?;
    let commitment = entrant_stats.entries_hash.as_deref().map(draw::parse_hex).transpose()?;
    let report = proof.verify(
        &BeaconChain::from_info_json(beacon_info_json)?,
        &VerifyOptions { ticket: None, commitment },
    )?;

    let ranking = proof.draw_winners(proof.signature.ok_or("the proof has no signature")?)?;
    let ranked_tickets: Vec<_> =
        ranking.iter().map(|&index| hex::encode(proof.entries[index as usize].ticket)).collect();
    // Every entry is for one unit, so the winners are the first tickets.
    let (winners, losers) = ranked_tickets.split_at(report.winner_count);
    let tickets_of_buyers = |filter: fn(&EntrantRecord) -> bool| -> BTreeSet<&String> {
        entrant_stats.buyers.values().filter(|buyer| filter(buyer)).flat_map(|buyer| &buyer.ticket).collect()
    };

    let offered_tickets = tickets_of_buyers(|buyer| buyer.has_waitlist_reservation);
    if tickets_of_buyers(|_| true) != ranked_tickets.iter().collect() {
        Err("the proof's tickets differ from those that the buyers got".into())
    } else if tickets_of_buyers(|buyer| buyer.was_admitted_or_won) != winners.iter().collect() {
        Err("the proof's winners differ from the buyers who were told that they won".into())
    } else if offered_tickets != losers.iter().take(offered_tickets.len()).collect() {
        Err("the offers did not go to the losers in ranking order".into())
    } else {
        Ok(())
    }
}

impl fmt::Display for FairnessReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let FairnessReport { joined, polls, selected, offers, bypassed, .. } = self;
        match self.mode {
            AccessMode::Queue => write!(f, "queue      {joined} joined, {selected} admitted")?,
            AccessMode::Draw => write!(f, "draw       {joined} entered, {selected} won")?,
        }
        writeln!(f, ", {offers} offers from the waitlist, {polls} polls")?;
        let result = if self.ok { "passed" } else { "FAILED" };
        write!(
            f,
            "fairness   {result}: {bypassed} buyers got a unit without an admission, a win or an offer"
        )?;
        if let Some(timing_checked) = self.timing_checked.filter(|_| self.ok) {
            let timing = if timing_checked { "checked" } else { "not checked" };
            write!(f, "\nproof      valid, and matches the tickets, winners and offers; timing {timing}")?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use draw::{LocalRandomnessBeacon, Manifest, PublicEntry};

    use super::*;

    #[test]
    fn results_that_differ_from_the_proof_are_violations() {
        let randomness_beacon = LocalRandomnessBeacon::new([1; 32], 1_000, 1);
        let (beacon_chain_hash, stock) = (randomness_beacon.chain().hash, [("a".into(), 1)].into());
        let manifest = Manifest {
            product_group: "a".to_owned(),
            beacon_chain_hash,
            beacon_round: 5,
            closes_at_ms: 0,
            stock,
        };
        let entries =
            (0..3).map(|byte| PublicEntry { ticket: [byte; 32], product_id: "a".into(), quantity: 1 });
        let mut proof = Proof::commit(&manifest, entries.collect());
        let ranking = proof.draw_winners(randomness_beacon.sign(5)).expect("a valid manifest");
        let check = |buyer_count: usize, winner_rank: usize, offered_rank: usize| {
            let mut entrant_stats = QueueOrDrawStats::default();
            for (rank, &index) in ranking.iter().enumerate().take(buyer_count) {
                let ticket = Some(hex::encode(proof.entries[index as usize].ticket));
                let buyer = EntrantRecord {
                    ticket,
                    was_admitted_or_won: rank == winner_rank,
                    has_waitlist_reservation: rank == offered_rank,
                };
                entrant_stats.buyers.insert(rank.to_string(), buyer);
            }
            let result =
                check_proof(&proof.to_json(), randomness_beacon.to_info_json().as_bytes(), &entrant_stats);
            result.err().map(|error| error.to_string()).unwrap_or_default()
        };
        assert_eq!(check(3, 0, 1), "");
        assert!(check(2, 0, 1).contains("tickets differ"));
        assert!(check(3, 2, 1).contains("winners differ"));
        assert!(check(3, 0, 2).contains("ranking order"));
    }
}
