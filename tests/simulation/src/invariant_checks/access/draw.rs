//! Models the expected state of a draw, so that the simulation can check a shard's results.
//!
//! When the draw closes to new entries, the shard logs a commitment, which is a hash of the entries and the
//! stock. A randomness beacon then publishes the signature that determines the order of the entries. This
//! model recomputes the result from the logged entries and the simulated beacon's key.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use draw::{LocalRandomnessBeacon, Manifest, Proof, Signature};
use engine::access::{DrawSettings, EntryStatus};
use engine::{BuyerId, GroupId, UnixMillis};

use super::list::{ExpectedAccessList, ExpectedEntry};

#[derive(Debug)]
pub(super) struct DrawModel {
    pub(super) settings: DrawSettings,
    pub(super) entries: ExpectedAccessList,
    pub(super) excluded: BTreeSet<BuyerId>,
    /// Each product's available units when the draw closed to new entries.
    pub(super) stock_at_close: Option<BTreeMap<String, u64>>,
    /// The data from which anyone can repeat the draw. `None` until the commitment is logged.
    proof: Option<Proof>,
    /// The wins and losses that the shard has yet to announce, in the drawn order. Set once the signature is
    /// known.
    pending_results: Option<VecDeque<(BuyerId, EntryStatus)>>,
}

impl DrawModel {
    pub(super) fn new(settings: DrawSettings) -> DrawModel {
        DrawModel {
            settings,
            entries: ExpectedAccessList::default(),
            excluded: BTreeSet::new(),
            stock_at_close: None,
            proof: None,
            pending_results: None,
        }
    }

    pub(super) fn is_done(&self) -> bool {
        self.pending_results.as_ref().is_some_and(VecDeque::is_empty)
    }

    /// Checks that the draw is open at `now`. Buyers may enter or withdraw only while it is open.
    pub(super) fn check_open(&self, now: UnixMillis) -> Result<(), String> {
        let is_open = self.settings.opens_at <= Some(now) && now < self.settings.closes_at;
        if is_open { Ok(()) } else { Err(format!("an entry changed at {now:?}: {:?}", self.settings)) }
    }

    pub(super) fn exclude(&mut self, buyers: &[BuyerId], now: UnixMillis) -> Result<(), String> {
        self.check_open(now)?;
        for buyer in buyers {
            if self.entries.entries.remove(buyer).is_some() {
                self.excluded.insert(buyer.clone());
            }
        }
        Ok(())
    }

    pub(super) fn on_commitment(&mut self, group: &GroupId, commitment: [u8; 32]) -> Result<(), String> {
        let stock = self.stock_at_close.clone().filter(|_| self.proof.is_none());
        let manifest = Manifest {
            product_group: group.to_string(),
            beacon_chain_hash: self.settings.beacon_round.chain_hash,
            beacon_round: self.settings.beacon_round.round,
            closes_at_ms: self.settings.closes_at.0,
            stock: stock.ok_or("the draw was committed again or before it closed")?,
        };
        let public_part = |entry: &ExpectedEntry| {
            let (product, quantity) = entry.product_and_quantity.as_ref()?;
            Some(draw::PublicEntry {
                ticket: entry.draw_ticket?,
                product_id: (**product).into(),
                quantity: *quantity,
            })
        };
        let entries = self.entries.entries.values().filter_map(public_part).collect();
        let proof = self.proof.insert(Proof::commit(&manifest, entries));
        if proof.commitment == commitment {
            Ok(())
        } else {
            Err(format!("the commitment is not for {proof:?}"))
        }
    }

    pub(super) fn on_beacon_signature(
        &mut self,
        randomness_beacon: &LocalRandomnessBeacon,
        signature: Signature,
    ) -> Result<(), String> {
        let proof = self.proof.as_mut().filter(|proof| proof.signature.is_none());
        let proof = proof.ok_or("the draw was revealed again or before its commitment")?;
        if signature != randomness_beacon.sign(self.settings.beacon_round.round) {
            return Err("the signature is not that of the draw's round".to_owned());
        }
        let ranking = proof.draw_winners(signature).map_err(|error| error.to_string())?;
        let result_of_entry = |index: u32| {
            let ticket = proof.entries[index as usize].ticket;
            let (buyer, _) =
                self.entries.entries.iter().find(|(_, entry)| entry.draw_ticket == Some(ticket))?;
            let has_won = proof.winners.as_ref()?.contains(&ticket);
            Some((buyer.clone(), if has_won { EntryStatus::Won } else { EntryStatus::Lost }))
        };
        self.pending_results = Some(ranking.into_iter().filter_map(result_of_entry).collect());
        Ok(())
    }

    /// Checks that this win or loss is the next one expected, and records it in the buyer's entry.
    pub(super) fn on_result(
        &mut self,
        buyer: &BuyerId,
        status: EntryStatus,
    ) -> Result<&mut ExpectedEntry, String> {
        let expected = self.pending_results.as_mut().and_then(VecDeque::pop_front);
        if expected != Some((buyer.clone(), status)) {
            return Err(format!("{buyer} became {status:?}, but the next result is {expected:?}"));
        }
        self.entries.serve(buyer, status, 0)
    }
}
