//! Checks the capacity of quotas and the uses of access codes, from commands and events alone.

use std::collections::{BTreeMap, BTreeSet};

use engine::access_code::CodeHash;
use engine::quota::QuotaTerms;
use engine::view::{OrderStatus, ReservationStatus};
use engine::{ApplyOutcome, Command, EventPayload, QuotaName, ReservationId};

use super::inventory::InventoryCheck;
use super::reference_shard::LogEntryEffects;
use crate::clients::HIDDEN_PRODUCT;

#[derive(Debug, Default)]
pub(super) struct CartCheck {
    quotas: BTreeMap<QuotaName, QuotaTerms>,
    /// The reservations of the hidden product that are held or paid.
    code_uses: BTreeMap<ReservationId, Option<CodeHash>>,
}

impl CartCheck {
    /// `inventory` must include the entry.
    pub(super) fn violations(
        &mut self,
        effects: &LogEntryEffects<'_>,
        inventory: &InventoryCheck,
    ) -> Vec<String> {
        let applied = effects.batch.proposals.iter().zip(&effects.outcomes);
        for (proposal, _) in applied.filter(|(_, outcome)| matches!(outcome, ApplyOutcome::Done(_))) {
            match &proposal.command {
                Command::SetQuota(set) => {
                    self.quotas.extend(set.terms.clone().map(|terms| (set.name.clone(), terms)))
                }
                Command::Reserve(reserve)
                    if reserve.lines().any(|(product, _)| &**product == HIDDEN_PRODUCT) =>
                {
                    self.code_uses.insert(reserve.reservation, reserve.code().copied());
                }
                _ => {}
            }
        }
        for event in &effects.events {
            let released = match &event.payload {
                EventPayload::Reservation(view) => {
                    let has_ended =
                        matches!(view.status, ReservationStatus::Expired | ReservationStatus::Cancelled);
                    let has_hidden_line = view.lines().iter().any(|line| &*line.product == HIDDEN_PRODUCT);
                    (has_ended || !has_hidden_line).then_some(view.id)
                }
                EventPayload::Order(order) => {
                    (order.status == OrderStatus::Cancelled).then_some(order.reservation)
                }
                _ => None,
            };
            self.code_uses.retain(|id, _| Some(*id) != released);
        }
        let mut violations = Vec::new();
        for (name, QuotaTerms { capacity, products }) in &self.quotas {
            let units: u64 = products.iter().map(|product| inventory.taken_units(product)).sum();
            violations.extend(
                (units > *capacity).then(|| format!("quota (I21): {name} has {units} of {capacity} units")),
            );
        }
        if self.code_uses.values().flatten().collect::<BTreeSet<_>>().len() < self.code_uses.len() {
            violations
                .push(format!("access codes (I22): not every hold has its own code: {:?}", self.code_uses));
        }
        violations
    }
}
