//! Tells this shop's payments from those of other shops and applications on the same provider account.

use engine::ReservationId;

use crate::client::Intent;

/// What an intent's metadata says about its origin.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Owner {
    ThisShop,
    /// Some flashsale cluster made the intent, and nothing says which.
    Unproven,
    Other,
}

/// `shop_ids` has the id of each shard.
pub(super) fn owner_of(intent: &Intent, shop_ids: &[String]) -> Owner {
    let Some(reservation) = intent.metadata("reservation").and_then(parse_own_form) else {
        return Owner::Other;
    };

    match (shop_ids.get(usize::from(reservation.shard().0)), intent.metadata("shop")) {
        (Some(own), Some(shop)) if own == shop => Owner::ThisShop,
        (Some(_), None) => Owner::Unproven,
        _ => Owner::Other,
    }
}

/// Accepts only an id as flashsale writes it: a hyphenated, lowercase UUID of version 7.
fn parse_own_form(text: &str) -> Option<ReservationId> {
    let id: ReservationId = text.parse().ok()?;
    let rebuilt = ReservationId::new(id.shard(), id.timestamp_ms(), id.random_bits());
    (rebuilt.to_string() == text).then_some(id)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const ON_SHARD_1: &str = "0193a0c0-7001-7001-8000-3f0c5a1d2e4f";

    #[test]
    fn payment_is_another_s_only_if_its_metadata_shows_that() {
        let shop_ids = ["aa".to_owned(), "bb".to_owned()];
        for (metadata, expected) in [
            (json!({}), Owner::Other),
            (json!({"reservation": "Table 12"}), Owner::Other),
            (json!({"reservation": "0193a0c0-7001-4001-8000-3f0c5a1d2e4f"}), Owner::Other),
            (json!({"reservation": ON_SHARD_1.to_uppercase()}), Owner::Other),
            (json!({"reservation": "0193a0c0-7001-7a3b-8000-3f0c5a1d2e4f"}), Owner::Other),
            (json!({"reservation": ON_SHARD_1, "shop": "cc"}), Owner::Other),
            (json!({"reservation": ON_SHARD_1, "shop": "bb"}), Owner::ThisShop),
            (json!({"reservation": ON_SHARD_1}), Owner::Unproven),
        ] {
            let intent = json!({"id": "pi_1", "status": "succeeded", "metadata": metadata});
            let intent = serde_json::from_value(intent).expect("an intent");
            assert_eq!(owner_of(&intent, &shop_ids), expected, "{metadata}");
        }
    }
}
