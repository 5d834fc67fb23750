//! Signed tickets that authorize opening a stream. Browsers need them because `EventSource` cannot send
//! headers.

use std::sync::OnceLock;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use engine::view::{ProductView, ReservationView};
use engine::{LogTime, ProductId, ReservationId, ShardId, Span};
use hmac::{Hmac, Mac};
use sha2::Sha256;

use crate::events::History;
use crate::time;
use crate::view::Audience;

/// Maximum lifetime of a ticket in a URL. It is short because URLs end up in logs.
const GOOD_FOR: Span = Span::from_secs(60);
/// The expiry advances in steps from the resource's creation time, so that a response replayed soon
/// afterwards is identical.
const STEP: Span = Span::from_secs(10);
/// Lifetime of a resume ticket. It can be long because the ticket never appears in a URL and is only sent on
/// an authorized stream.
const AGAIN_FOR: Span = Span::from_secs(24 * 3_600);
/// HMAC-SHA256 truncated to 128 bits.
const SIGNATURE_BYTES: usize = 16;
/// One byte for the audience and eight for the expiry.
const HEAD_BYTES: usize = 9;

/// Per-shard ticket signing keys, set as they become known. All nodes have the same keys.
pub(crate) struct Tickets(Box<[OnceLock<Hmac<Sha256>>]>);

/// Resource that a ticket grants access to.
#[derive(Clone, Copy)]
pub(crate) enum Subject<'a> {
    /// The stock of a product.
    Stock(&'a ProductId),
    /// A reservation.
    Reservation(ReservationId),
}

impl Tickets {
    pub(crate) fn new(shards: u16) -> Tickets {
        Tickets((0..shards).map(|_| OnceLock::new()).collect())
    }

    /// Returns whether the key of `shard` is known.
    pub(crate) fn knows(&self, shard: ShardId) -> bool {
        self.key(shard).is_some()
    }

    /// Sets the key of `shard`, unless it is already set.
    pub(crate) fn learn(&self, shard: ShardId, key: &[u8; 32]) {
        if let Some(known) = self.0.get(usize::from(shard.0)) {
            known.get_or_init(|| Hmac::new_from_slice(key).expect("HMAC accepts keys of any length"));
        }
    }

    /// Returns an id for this cluster's event history, or `None` until the key of shard 0 is known. The id
    /// differs for a re-created cluster (new key) and for one restored from a backup (new name).
    pub(crate) fn history(&self, cluster: &str) -> Option<History> {
        let key = self.key(ShardId(0))?.clone();
        let signed = key.chain_update("history ").chain_update(cluster).finalize().into_bytes();
        signed.first_chunk().copied()
    }

    /// Returns a signer for URL tickets issued at `now`.
    pub(crate) fn signer(&self, now: LogTime) -> Signer<'_> {
        Signer { tickets: Some(self), now }
    }

    /// Issues a ticket for reconnecting to a stream.
    pub(crate) fn again(&self, subject: Subject<'_>, audience: Audience) -> Option<String> {
        self.sign(subject, audience, time::now().after(AGAIN_FOR))
    }

    fn sign(&self, subject: Subject<'_>, audience: Audience, end: LogTime) -> Option<String> {
        let mut ticket = [0; HEAD_BYTES + SIGNATURE_BYTES];
        let (head, signature) = ticket.split_at_mut(HEAD_BYTES);
        head[0] = u8::from(audience == Audience::Buyer);
        head[1..].copy_from_slice(&end.0.to_be_bytes());
        let signed = self.signed(subject, head)?.finalize().into_bytes();
        signature.copy_from_slice(&signed[..SIGNATURE_BYTES]);
        Some(URL_SAFE_NO_PAD.encode(ticket))
    }

    /// Returns the ticket's audience if the ticket is valid for `subject` and has not expired.
    pub(crate) fn admits(&self, subject: Subject<'_>, ticket: &str) -> Option<Audience> {
        let mut bytes = [0; HEAD_BYTES + SIGNATURE_BYTES];
        let length = URL_SAFE_NO_PAD.decode_slice(ticket, &mut bytes).ok()?;
        let (head, signature) = bytes.get(..length)?.split_at_checked(HEAD_BYTES)?;
        // The comparison is constant-time. It accepts any prefix of the MAC, hence the length check.
        let is_signed = signature.len() == SIGNATURE_BYTES
            && self.signed(subject, head)?.verify_truncated_left(signature).is_ok();
        let (audience, end) = head.split_first()?;
        let end = LogTime(u64::from_be_bytes(end.try_into().ok()?));
        let audience = if *audience == 1 { Audience::Buyer } else { Audience::Others };
        (is_signed && time::now() < end).then_some(audience)
    }

    fn signed(&self, subject: Subject<'_>, head: &[u8]) -> Option<Hmac<Sha256>> {
        Some(match subject {
            Subject::Stock(id) => {
                let shard = ShardId::of_product(id, u16::try_from(self.0.len()).unwrap_or(u16::MAX));
                self.key(shard)?.clone().chain_update(head).chain_update("stock ").chain_update(&**id)
            }
            Subject::Reservation(id) => {
                let key = self.key(id.shard())?.clone();
                key.chain_update(head).chain_update("reservation ").chain_update(id.to_string())
            }
        })
    }

    fn key(&self, shard: ShardId) -> Option<&Hmac<Sha256>> {
        self.0.get(usize::from(shard.0))?.get()
    }
}

/// Builder of stream URLs with signed tickets.
pub(crate) struct Signer<'a> {
    /// `None` disables signing.
    tickets: Option<&'a Tickets>,
    now: LogTime,
}

impl Signer<'_> {
    /// Signer that produces no URLs.
    pub(crate) const NONE: Signer<'static> = Signer { tickets: None, now: LogTime(0) };

    /// Returns the URL of a product's stock stream.
    pub(crate) fn stock_url(&self, product: &ProductView) -> Option<String> {
        let end = end(product.created_at, self.now);
        let ticket = self.tickets?.sign(Subject::Stock(&product.id), Audience::Others, end)?;
        Some(format!("/v1/products/{}/stock/stream?ticket={ticket}", product.id))
    }

    /// Returns the URL of a reservation stream with the view for `audience`.
    pub(crate) fn reservation_url(
        &self,
        reservation: &ReservationView,
        audience: Audience,
    ) -> Option<String> {
        let end = end(reservation.created_at, self.now);
        let ticket = self.tickets?.sign(Subject::Reservation(reservation.id), audience, end)?;
        Some(format!("/v1/reservations/{}/stream?ticket={ticket}", reservation.id))
    }
}

/// Returns the expiry of a URL ticket issued at `now` for a resource created at `created_at`.
fn end(made: LogTime, now: LogTime) -> LogTime {
    let steps = now.since(made).0 / STEP.0;
    made.after(Span(steps * STEP.0)).after(GOOD_FOR)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tickets(key: u8) -> Tickets {
        let tickets = Tickets::new(1);
        tickets.learn(ShardId(0), &[key; 32]);
        tickets
    }

    fn reservation(number: u64) -> Subject<'static> {
        Subject::Reservation(ReservationId::new(ShardId(0), 1, number))
    }

    #[test]
    fn a_ticket_is_good_for_one_thing_at_every_node_of_its_cluster() {
        let phone = "phone".parse().expect("an id");
        let stock = Subject::Stock(&phone);
        for audience in [Audience::Buyer, Audience::Others] {
            let ticket = tickets(7).again(reservation(1), audience).expect("a ticket");
            assert_eq!(tickets(7).admits(reservation(1), &ticket), Some(audience));
            assert_eq!(tickets(7).admits(reservation(2), &ticket), None);
            assert_eq!(tickets(7).admits(stock, &ticket), None);
            assert_eq!(tickets(8).admits(reservation(1), &ticket), None);
            assert_eq!(Tickets::new(1).admits(reservation(1), &ticket), None);
        }
    }

    #[test]
    fn a_history_is_that_of_one_cluster_since_it_began() {
        let history = tickets(7).history("shop").expect("the first shard's key is known");
        assert_eq!(tickets(7).history("shop"), Some(history), "same id on every node");
        assert_ne!(tickets(8).history("shop"), Some(history), "a re-created cluster has another id");
        assert_ne!(tickets(7).history("restored"), Some(history));
        assert_eq!(Tickets::new(1).history("shop"), None);
    }

    #[test]
    fn a_ticket_that_was_touched_or_cut_is_none() {
        let tickets = tickets(7);
        let good = tickets.again(reservation(1), Audience::Others).expect("a ticket");
        let bytes = URL_SAFE_NO_PAD.decode(&good).expect("base64");
        for place in 0..bytes.len() {
            let mut touched = bytes.clone();
            touched[place] ^= 1;
            assert_eq!(tickets.admits(reservation(1), &URL_SAFE_NO_PAD.encode(touched)), None, "{place}");
            assert_eq!(tickets.admits(reservation(1), &URL_SAFE_NO_PAD.encode(&bytes[..place])), None);
        }
        for wrong in ["", "?", "a", &good.repeat(2), &format!("{good}="), &format!("{good}AAAA")] {
            assert_eq!(tickets.admits(reservation(1), wrong), None, "{wrong}");
        }
    }

    #[test]
    fn a_ticket_in_a_url_is_good_for_a_minute() {
        let made = LogTime(1_000_000);
        for (age, good_for) in [(0, 60_000), (9_999, 50_001), (10_000, 60_000), (3_605_000, 55_000)] {
            let now = LogTime(made.0 + age);
            assert_eq!(end(made, now).since(now), Span(good_for), "{age}");
        }
        let late = tickets(7).sign(reservation(1), Audience::Buyer, time::now()).expect("a ticket");
        assert_eq!(tickets(7).admits(reservation(1), &late), None);
    }
}
