//! Idempotency keys, stored as keyed hashes of the scope and of the request.

use std::hash::Hasher;

use bincode::{Decode, Encode};
use siphasher::sip128::{Hasher128, SipHasher24};

use super::command::Command;
use super::id::{AdjustmentId, OrderId, RefundId, ReservationId};
use super::text::AccountName;

/// An idempotency key with its namespace. Equal keys of different principals or routes are unrelated.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Scope {
    /// The sender: the buyer, or an operator's role.
    pub principal: String,
    /// Method and path, like `POST /v1/products/x/reservations`.
    pub route: String,
    /// The key itself, 1 to 255 characters.
    pub key: String,
}

/// The hashes of a scope and its request. They use 128-bit SipHash-2-4 keyed by the shard's secret, so
/// clients cannot cause collisions or flood a hash bucket.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Encode, Decode)]
pub struct Fingerprint {
    /// Hash of the scope.
    pub scope: [u8; 16],
    /// Hash of the parsed request, which ignores whitespace and generated ids.
    pub request: [u8; 16],
}

impl Fingerprint {
    /// Computes the fingerprint with two hashes and one encoding, in well under a microsecond.
    pub fn of(secret: &[u8; 16], scope: &Scope, command: &Command) -> Fingerprint {
        // Concatenate first: the hasher is slow on short writes.
        let mut bytes = Vec::with_capacity(256);
        for part in [&scope.principal, &scope.route, &scope.key] {
            bytes.extend_from_slice(&(part.len() as u64).to_le_bytes());
            bytes.extend_from_slice(part.as_bytes());
        }
        let scope = hash(secret, &bytes);
        bytes.clear();
        crate::codec::encode_into(&as_asked(command), &mut bytes);
        Fingerprint { scope, request: hash(secret, &bytes) }
    }
}

fn hash(secret: &[u8; 16], bytes: &[u8]) -> [u8; 16] {
    let mut hasher = SipHasher24::new_with_key(secret);
    hasher.write(bytes);
    hasher.finish128().as_bytes()
}

/// Clears the gateway-supplied fields that may differ between retries of one request: generated ids, and the
/// payment account, which can change when an account is added to the configuration.
fn as_asked(command: &Command) -> Command {
    let mut command = command.clone();
    match &mut command {
        Command::Reserve(reserve) => {
            reserve.reservation = ReservationId::default();
            reserve.order = OrderId::default();
        }
        Command::Confirm(confirm) => confirm.order = OrderId::default(),
        Command::AdjustStock(adjust) => adjust.id = AdjustmentId::default(),
        Command::ChangeStock(change) => change.id = AdjustmentId::default(),
        Command::Refund(refund) => refund.id = RefundId::default(),
        Command::Pay(pay) => {
            pay.order = OrderId::default();
            pay.means.account = any_account();
        }
        Command::Purchase(purchase) => {
            purchase.means.account = any_account();
            purchase.reserve.reservation = ReservationId::default();
            purchase.reserve.order = OrderId::default();
        }
        _ => {}
    }
    command
}

/// Returns the account name used in every fingerprint. The value is arbitrary but must never change.
fn any_account() -> AccountName {
    AccountName::new("main").expect("valid account name")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::vocabulary::command::{Pay, Reserve};
    use crate::vocabulary::id::ShardId;
    use crate::vocabulary::saga::Means;

    fn scope(key: &str) -> Scope {
        Scope { principal: "b-1".into(), route: "POST /v1/products/x/reservations".into(), key: key.into() }
    }

    fn reserve(random: u64, quantity: u32) -> Command {
        Command::Reserve(Reserve {
            reservation: ReservationId::new(ShardId(0), 1, random),
            order: OrderId::new(ShardId(0), 1, random),
            product: "x".parse().expect("valid id"),
            buyer: "b-1".parse().expect("valid id"),
            quantity,
            metadata: Default::default(),
            reference: None,
            purchase: false,
        })
    }

    #[test]
    fn generated_ids_play_no_part_and_everything_else_does() {
        let secret = [7; 16];
        let first = Fingerprint::of(&secret, &scope("k"), &reserve(1, 1));
        assert_eq!(first, Fingerprint::of(&secret, &scope("k"), &reserve(2, 1)));
        assert_ne!(first.request, Fingerprint::of(&secret, &scope("k"), &reserve(1, 2)).request);
        assert_ne!(first.scope, Fingerprint::of(&secret, &scope("l"), &reserve(1, 1)).scope);
        assert_ne!(first, Fingerprint::of(&[8; 16], &scope("k"), &reserve(1, 1)));
    }

    #[test]
    fn the_account_that_a_buyer_pays_at_plays_no_part_and_the_card_does() {
        let pay = |random, account: &str, method: &str| {
            let (account, method) =
                (account.parse().expect("valid account"), method.parse().expect("valid method"));
            let means = Means { account, method, return_url: None };
            let reservation = ReservationId::new(ShardId(0), 1, 1);
            let order = OrderId::new(ShardId(0), 1, random);
            let pay = Command::Pay(Box::new(Pay { reservation, buyer: None, order, means }));
            Fingerprint::of(&[7; 16], &scope("k"), &pay)
        };
        assert_eq!(pay(1, "eu", "pm_1"), pay(2, "us", "pm_1"));
        assert_ne!(pay(1, "eu", "pm_1"), pay(1, "eu", "pm_2"));
    }

    /// Keys are retained for a day, which may span an upgrade.
    #[test]
    fn a_key_has_the_same_fingerprint_for_ever() {
        let Fingerprint { scope, request } = Fingerprint::of(&[7; 16], &scope("k"), &reserve(1, 1));
        let hashes = [scope, request].map(|hash| format!("{:032x}", u128::from_be_bytes(hash)));
        assert_eq!(hashes, ["cb1b690b4aeefbeb2d6e4f598b45ebed", "f236cf14b40950d5e49e011579b105a9"]);
    }

    #[test]
    fn parts_of_a_scope_do_not_run_into_each_other() {
        let of = |principal: &str, route: &str| {
            let scope = Scope { principal: principal.into(), route: route.into(), key: "k".into() };
            Fingerprint::of(&[0; 16], &scope, &reserve(1, 1)).scope
        };
        assert_ne!(of("ab", "c"), of("a", "bc"));
    }
}
