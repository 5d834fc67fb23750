//! Idempotency keys, stored as two keyed hashes: a hash of the key with its namespace, and a hash of the
//! request.

use bincode::de::Decoder;
use bincode::error::DecodeError;
use bincode::{Decode, Encode};
use siphasher::sip128::SipHasher24;
use smol_str::SmolStr;

use super::command::{Command, Reserve};
use super::decode;
use super::id::{OrderId, ReservationId};

/// An idempotency key with its namespace. Equal keys of different principals or routes are unrelated.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ScopedIdempotencyKey {
    /// The sender of the request: a buyer's id, or an operator's role.
    pub principal: String,
    /// Method and path, like `POST /v1/products/x/reservations`.
    pub route: String,
    /// The key itself, 1 to 255 characters.
    pub key: String,
}

impl ScopedIdempotencyKey {
    pub(crate) fn hash(&self, hash_key: &[u8; 16]) -> [u8; 16] {
        hash_scope(hash_key, &self.principal, [&self.route, "", ""], &self.key)
    }
}

/// A key whose fingerprint covers `command`, instead of the command that is sent with it. Releases can make different
/// commands from one request, and a retry is recognized only by the command of the release that stored its key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyForCommand {
    pub key: ScopedIdempotencyKey,
    pub command: Box<Command>,
}

/// The idempotency key of an attempt. Its principal and route follow from the command, so they need no copies.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AttemptKey(pub SmolStr);

/// A [`Command::Reserve`] or [`Command::Purchase`] with its key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyedAttempt {
    pub command: Command,
    pub key: AttemptKey,
}

impl KeyedAttempt {
    #[inline]
    pub fn set_ids(&mut self, reservation: ReservationId, order: OrderId) {
        let reserve = match &mut self.command {
            Command::Reserve(reserve) => reserve,
            Command::Purchase(purchase) => &mut purchase.reserve,
            _ => return,
        };
        reserve.reservation = reservation;
        reserve.order = order;
    }

    pub fn scoped_key(&self) -> ScopedIdempotencyKey {
        let (buyer, route) = attempt_scope(&self.command);
        ScopedIdempotencyKey {
            principal: buyer.to_owned(),
            route: route.concat(),
            key: self.key.0.to_string(),
        }
    }
}

/// An idempotency key in a namespace.
pub trait KeyScope: Clone {
    /// Returns the [`IdempotencyFingerprint::scope_hash`] of this key when it is sent with `command`.
    fn scope_hash(&self, hash_key: &[u8; 16], command: &Command) -> [u8; 16];

    /// Returns the command that the fingerprint covers when this key is sent with `command`.
    #[inline(always)]
    fn fingerprinted_command<'a>(&'a self, command: &'a Command) -> &'a Command {
        command
    }
}

impl KeyScope for ScopedIdempotencyKey {
    fn scope_hash(&self, hash_key: &[u8; 16], _: &Command) -> [u8; 16] {
        self.hash(hash_key)
    }
}

impl KeyScope for KeyForCommand {
    fn scope_hash(&self, hash_key: &[u8; 16], command: &Command) -> [u8; 16] {
        self.key.scope_hash(hash_key, command)
    }

    fn fingerprinted_command<'a>(&'a self, _: &'a Command) -> &'a Command {
        &self.command
    }
}

impl KeyScope for AttemptKey {
    fn scope_hash(&self, hash_key: &[u8; 16], command: &Command) -> [u8; 16] {
        let (buyer, route) = attempt_scope(command);
        hash_scope(hash_key, buyer, route, &self.0)
    }
}

/// Returns the principal of an attempt's key, and the pieces of its route.
#[inline(always)]
fn attempt_scope(command: &Command) -> (&str, [&str; 3]) {
    let attempt = command.reservation_attempt().expect("only an attempt has an `AttemptKey`");
    let reserve = attempt.reserve;
    let is_purchase = attempt.has_payment_params || reserve.order_immediately;
    let resource = if is_purchase { "/purchases" } else { "/reservations" };
    let route = if reserve.is_cart() {
        ["POST /v1/groups/", reserve.product.group(), resource]
    } else {
        ["POST /v1/products/", &reserve.product, resource]
    };
    (&reserve.buyer, route)
}

#[inline(always)]
fn hash_scope(hash_key: &[u8; 16], principal: &str, route: [&str; 3], key: &str) -> [u8; 16] {
    let length = |length: usize| (length as u64).to_le_bytes();
    let [start, middle, end] = route.map(str::as_bytes);
    hash_pieces(
        hash_key,
        [
            &length(principal.len()),
            principal.as_bytes(),
            &length(start.len() + middle.len() + end.len()),
            start,
            middle,
            end,
            &length(key.len()),
            key.as_bytes(),
        ],
    )
}

/// Concatenates the pieces first, because the hasher is slow on short writes.
#[inline(always)]
fn hash_pieces<const N: usize>(hash_key: &[u8; 16], pieces: [&[u8]; N]) -> [u8; 16] {
    let mut buffer = [0; 192];
    let mut length = 0;
    for piece in &pieces {
        let Some(target) = buffer.get_mut(length..length + piece.len()) else {
            return keyed_hash(hash_key, &Vec::from(pieces).concat());
        };
        target.copy_from_slice(piece);
        length += piece.len();
    }
    keyed_hash(hash_key, &buffer[..length])
}

/// The hashes of a [`ScopedIdempotencyKey`] and of the request sent with it. They use 128-bit SipHash-2-4
/// keyed by the shard's secret, so clients cannot cause collisions or flood a hash bucket.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Encode)]
pub struct IdempotencyFingerprint {
    /// Hash of the key and its namespace (the [`ScopedIdempotencyKey`]).
    pub scope_hash: [u8; 16],
    /// Hash of the parsed request. It omits the values that the server assigns, because they can differ
    /// between retries: generated ids and the choice of payment provider account.
    pub request_hash: [u8; 16],
}

impl<C> Decode<C> for IdempotencyFingerprint {
    #[inline]
    fn decode<D: Decoder<Context = C>>(decoder: &mut D) -> Result<IdempotencyFingerprint, DecodeError> {
        Ok(IdempotencyFingerprint {
            scope_hash: decode::array(decoder)?,
            request_hash: decode::array(decoder)?,
        })
    }
}

bincode::impl_borrow_decode!(IdempotencyFingerprint);

impl IdempotencyFingerprint {
    /// Computes the fingerprint with two hashes and one encoding, in well under a microsecond.
    pub fn new(hash_key: &[u8; 16], key: &impl KeyScope, command: &Command) -> IdempotencyFingerprint {
        IdempotencyFingerprint {
            scope_hash: key.scope_hash(hash_key, command),
            request_hash: hash_request(hash_key, key.fingerprinted_command(command)),
        }
    }
}

fn hash_request(hash_key: &[u8; 16], command: &Command) -> [u8; 16] {
    hash_plain_hold(hash_key, command).unwrap_or_else(|| hash_any_request(hash_key, command))
}

fn hash_any_request(hash_key: &[u8; 16], command: &Command) -> [u8; 16] {
    let mut bytes = Vec::with_capacity(256);
    crate::codec::encode_into(&command.normalized_for_fingerprint(), &mut bytes);
    keyed_hash(hash_key, &bytes)
}

/// Like [`hash_any_request`], without a copy of the command and an encoder. Returns `None` if the command has an
/// optional field, or a number that takes more than one byte.
fn hash_plain_hold(hash_key: &[u8; 16], command: &Command) -> Option<[u8; 16]> {
    const RESERVE_TAG: u8 = 7;
    const NO_REFERENCE: u8 = 0;

    let Command::Reserve(reserve) = command else { return None };
    let Reserve {
        reservation: _,
        order: _,
        product,
        buyer,
        quantity,
        metadata,
        reference,
        extras,
        order_immediately,
    } = reserve;
    if !metadata.is_empty() || reference.is_some() || extras.is_some() {
        return None;
    }

    let byte = |number: usize| u8::try_from(number).ok().filter(|&byte| byte < decode::U16_TAG);
    Some(hash_pieces(
        hash_key,
        [
            &[RESERVE_TAG],
            &[0; size_of::<(ReservationId, OrderId)>()],
            &[byte(product.len())?],
            product.as_bytes(),
            &[byte(buyer.len())?],
            buyer.as_bytes(),
            &[byte(*quantity as usize)?, NO_REFERENCE, u8::from(*order_immediately)],
        ],
    ))
}

pub(crate) fn keyed_hash(hash_key: &[u8; 16], bytes: &[u8]) -> [u8; 16] {
    SipHasher24::new_with_key(hash_key).hash(bytes).as_bytes()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::command::{Pay, Purchase};
    use crate::types::id::ShardId;
    use crate::types::saga::PaymentParams;

    fn scoped_key(key: &str) -> ScopedIdempotencyKey {
        ScopedIdempotencyKey {
            principal: "b-1".into(),
            route: "POST /v1/products/x/reservations".into(),
            key: key.into(),
        }
    }

    fn reserve_command(random: u64, quantity: u32) -> Command {
        Command::Reserve(Reserve {
            reservation: ReservationId::new(ShardId(0), 1, random),
            order: OrderId::new(ShardId(0), 1, random),
            product: "x".parse().expect("valid id"),
            buyer: "b-1".parse().expect("valid id"),
            quantity,
            metadata: Default::default(),
            reference: None,
            order_immediately: false,
            extras: Default::default(),
        })
    }

    #[test]
    fn fingerprint_ignores_generated_ids() {
        let hash_key = [7; 16];
        let first = IdempotencyFingerprint::new(&hash_key, &scoped_key("k"), &reserve_command(1, 1));
        assert_eq!(first, IdempotencyFingerprint::new(&hash_key, &scoped_key("k"), &reserve_command(2, 1)));
        assert_ne!(
            first.request_hash,
            IdempotencyFingerprint::new(&hash_key, &scoped_key("k"), &reserve_command(1, 2)).request_hash
        );
        assert_ne!(
            first.scope_hash,
            IdempotencyFingerprint::new(&hash_key, &scoped_key("l"), &reserve_command(1, 1)).scope_hash
        );
        assert_ne!(first, IdempotencyFingerprint::new(&[8; 16], &scoped_key("k"), &reserve_command(1, 1)));
    }

    #[test]
    fn fingerprint_ignores_account_but_not_payment_method() {
        let pay = |random, account: &str, method: &str| {
            let (account, method) =
                (account.parse().expect("valid account"), method.parse().expect("valid method"));
            let params = PaymentParams { account, options: Default::default(), method, return_url: None };
            let reservation = ReservationId::new(ShardId(0), 1, 1);
            let order = OrderId::new(ShardId(0), 1, random);
            let pay = Command::Pay(Box::new(Pay { reservation, buyer: None, order, params }));
            IdempotencyFingerprint::new(&[7; 16], &scoped_key("k"), &pay)
        };
        assert_eq!(pay(1, "eu", "pm_1"), pay(2, "us", "pm_1"));
        assert_ne!(pay(1, "eu", "pm_1"), pay(1, "eu", "pm_2"));
    }

    /// A request must have the same fingerprint in every release, because keys are retained for a day and the
    /// server may be upgraded during that day.
    #[test]
    fn fingerprint_is_stable_across_versions() {
        let IdempotencyFingerprint { scope_hash, request_hash } =
            IdempotencyFingerprint::new(&[7; 16], &scoped_key("k"), &reserve_command(1, 1));
        let hashes = [scope_hash, request_hash].map(|hash| format!("{:032x}", u128::from_be_bytes(hash)));
        assert_eq!(hashes, ["cb1b690b4aeefbeb2d6e4f598b45ebed", "f236cf14b40950d5e49e011579b105a9"]);
    }

    #[test]
    fn request_hash_is_that_of_the_encoding_at_every_length() {
        for length in 1..=255 {
            for (quantity, order_immediately) in [(1, false), (250, true), (251, false)] {
                let Command::Reserve(hold) = reserve_command(1, quantity) else { panic!("not a hold") };
                let buyer = "b".repeat(length).parse().expect("valid id");
                let command = Command::Reserve(Reserve { buyer, order_immediately, ..hold });
                assert_eq!(hash_request(&[7; 16], &command), hash_any_request(&[7; 16], &command));
            }
        }
    }

    #[test]
    fn attempt_key_has_the_scope_of_its_released_route() {
        let Command::Reserve(mut hold) = reserve_command(1, 1) else { panic!("not a hold") };
        hold.product = "x.a".parse().expect("valid id");
        let mut cart = hold.clone();
        cart.extras.0.get_or_insert_default().more_lines = Some(Default::default());
        let params = PaymentParams {
            account: "eu".parse().expect("valid account"),
            options: Default::default(),
            method: "pm_1".parse().expect("valid method"),
            return_url: None,
        };
        for (reserve, path) in [(hold, "products/x.a"), (cart, "groups/x")] {
            for (command, resource) in [
                (Command::Reserve(reserve.clone()), "reservations"),
                (Command::Reserve(Reserve { order_immediately: true, ..reserve.clone() }), "purchases"),
                (Command::Purchase(Box::new(Purchase { reserve, params: params.clone() })), "purchases"),
            ] {
                let released =
                    ScopedIdempotencyKey { route: format!("POST /v1/{path}/{resource}"), ..scoped_key("k") };
                assert_eq!(
                    IdempotencyFingerprint::new(&[7; 16], &AttemptKey("k".into()), &command),
                    IdempotencyFingerprint::new(&[7; 16], &released, &command),
                    "{released:?}"
                );
            }
        }
    }

    #[test]
    fn scopes_with_the_same_concatenation_hash_differently() {
        let scope_hash = |principal: &str, route: &str| {
            let scoped_key =
                ScopedIdempotencyKey { principal: principal.into(), route: route.into(), key: "k".into() };
            IdempotencyFingerprint::new(&[0; 16], &scoped_key, &reserve_command(1, 1)).scope_hash
        };
        assert_ne!(scope_hash("ab", "c"), scope_hash("a", "bc"));
    }
}
