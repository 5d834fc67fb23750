//! Generates random edits of unpaid reservations for property tests, and converts them to commands.

use engine::{
    AmountLimits, BuyerId, Command, EditReservation, ExtraChargeKind, ExtraChargeLine, Metadata,
    MetadataPatch, ReservationId, UnixMillis,
};
use proptest::option;
use proptest::prelude::*;
use proptest::sample::select;

use super::reference::ModelShard;

#[derive(Clone, Debug)]
pub(crate) struct EditSpec {
    /// The edit. `to_command` fills in its reservation id, buyer and expiry time.
    edit: EditReservation,
    /// The new expiry time, in milliseconds after the reservation's creation.
    expires_after_ms: Option<u64>,
}

impl EditSpec {
    pub(crate) fn to_command(
        &self,
        reservation: ReservationId,
        buyer: Option<BuyerId>,
        model: &ModelShard,
    ) -> Command {
        let created_at = model.reservations.get(&reservation).map_or(model.now, |record| record.created_at);
        Command::EditReservation(Box::new(EditReservation {
            reservation,
            is_from_buyer: self.edit.is_from_buyer && buyer.is_some(),
            buyer,
            expires_at: self.expires_after_ms.map(|hold_ms| UnixMillis(created_at.0 + hold_ms)),
            ..self.edit.clone()
        }))
    }
}

pub(crate) fn edit_spec() -> impl Strategy<Value = EditSpec> {
    let quantity = prop_oneof![12 => 1..4_u32, 4 => 4..8_u32, 1 => select(vec![0, 1_000_000, 1_000_001])];
    let hold_ms = prop_oneof![
        4 => select(vec![30_000, 120_000, 900_000]),
        3 => select(vec![0, 86_400_000, 86_400_001, 1_209_600_000, 1_209_600_001]),
    ];
    let amount_limits = select(vec![1, 1, 100]).prop_map(|step| AmountLimits { min: 50, max: 500, step });
    (
        prop::bool::weighted(0.8),
        option::weighted(0.6, quantity),
        option::weighted(0.3, metadata_patch()),
        option::weighted(0.2, hold_ms),
        option::weighted(0.35, option::weighted(0.85, extra_charge_lines())),
        option::of(amount_limits),
    )
        .prop_map(|(is_from_buyer, quantity, metadata, expires_after_ms, charges, provider_limits)| {
            let edit = EditReservation {
                is_from_buyer,
                // Some edits imitate the HTTP endpoint that saves a buyer's contact details. That endpoint
                // sends metadata and no `provider_limits`.
                is_contact_details: metadata.is_some() && provider_limits.is_none(),
                quantity,
                metadata,
                charges,
                provider_limits,
                ..Default::default()
            };
            EditSpec { edit, expires_after_ms }
        })
}

fn metadata_patch() -> impl Strategy<Value = MetadataPatch> {
    let merge = |keys: std::ops::Range<u8>, value: &str| {
        let entries = keys.map(|key| (format!("key-{key}"), value.to_owned()));
        MetadataPatch::Merge(Metadata::new(entries.collect()).expect("valid metadata"))
    };
    // A reservation's metadata may have at most 50 keys. The last patch sets 50 keys, so it exceeds the limit
    // if the reservation already has any other key.
    select(vec![
        MetadataPatch::Clear,
        merge(0..1, ""),
        merge(0..2, "new"),
        merge(0..1, "other"),
        merge(1..51, "v"),
    ])
}

fn extra_charge_lines() -> impl Strategy<Value = Vec<ExtraChargeLine>> {
    use ExtraChargeKind::{Discount, Fee, Shipping, Tax};
    let valid = select(vec![(Shipping, 95), (Tax, 0), (Fee, 100), (Discount, -60), (Discount, -100)]);
    let extreme = select(vec![(Tax, -1), (Discount, 1), (Fee, 10_000_000_000_000), (Discount, i64::MIN)]);
    let line =
        prop_oneof![12 => valid, 1 => extreme].prop_map(|(kind, amount)| ExtraChargeLine { kind, amount });
    let many = (20..22_usize).prop_map(|count| vec![ExtraChargeLine { kind: Fee, amount: 1 }; count]);
    prop_oneof![12 => prop::collection::vec(line, 0..4), 1 => many]
}
