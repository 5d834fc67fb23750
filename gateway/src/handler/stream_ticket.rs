//! Signed tickets that authorize opening a server-sent event stream. Browsers need them because `EventSource`
//! cannot send headers.
//!
//! The signature also covers the [`Credential`] that the ticket was issued to. The ticket does not contain it, because
//! a buyer could guess at the shop's token from its hash. A node tries each credential that is still valid.

use std::hash::Hasher;
use std::sync::OnceLock;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use engine::view::{ProductView, ReservationView};
use engine::{DurationMillis, ProductId, ReservationId, ShardId, UnixMillis};
use ring::hmac;
use siphasher::sip128::{Hasher128, SipHasher24};
use subtle::ConstantTimeEq;
use uuid::Uuid;
use uuid::fmt::Hyphenated;

use super::event_cursor::HistoryId;
use crate::http::identity::{Authenticator, Credential, ResponseAudience};
use crate::http::time;

/// Maximum lifetime of a ticket in a URL. It is short because URLs end up in logs.
const URL_TICKET_TTL: DurationMillis = DurationMillis::from_secs(60);
/// Rounding step for the issue time of a URL ticket, so that a request that is retried within one step gets
/// the same URL. Steps are counted from the creation of the product or reservation.
const EXPIRY_STEP: DurationMillis = DurationMillis::from_secs(10);
/// Lifetime of a ticket for reconnecting. It can be long because the ticket never appears in a URL: the
/// server sends it only inside a stream that is already authorized.
const RESUME_TICKET_TTL: DurationMillis = DurationMillis::from_secs(24 * 3_600);
/// Length of a ticket's signature.
const SIGNATURE_BYTES: usize = 16;
/// Length of a ticket's signed part: one byte of flags and eight for the expiry.
const PAYLOAD_BYTES: usize = 9;
/// Length of a reservation's stream URL.
const RESERVATION_URL_BYTES: usize = 102;

/// Length of a ticket, without the session's expiry that follows in the ticket of a session.
const TICKET_BYTES: usize = PAYLOAD_BYTES + SIGNATURE_BYTES;

const BUYER_FLAG: u8 = 1;
/// Marks a signature as 128-bit SipHash-2-4 instead of truncated HMAC-SHA256. Every hold needs a signature, and SHA-256
/// is slow on some CPUs.
const SIPHASH_FLAG: u8 = 2;

/// What a ticket allows, and on whose authority.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Grant {
    pub(crate) audience: ResponseAudience,
    pub(crate) credential: Credential,
}

/// Per-shard ticket signing keys, each cached on first use. All nodes have the same keys.
pub(crate) struct StreamTicketKeys(Box<[OnceLock<ShardKey>]>);

struct ShardKey {
    hmac: hmac::Key,
    siphash: [u8; 16],
}

/// Resource that a ticket grants access to.
#[derive(Clone, Copy)]
pub(crate) enum StreamTicketSubject<'a> {
    Stock(&'a ProductId),
    Reservation(ReservationId),
}

impl StreamTicketKeys {
    pub(crate) fn new(shard_count: u16) -> StreamTicketKeys {
        StreamTicketKeys((0..shard_count).map(|_| OnceLock::new()).collect())
    }

    pub(crate) fn has_key(&self, shard: ShardId) -> bool {
        self.key(shard).is_some()
    }

    /// Sets the key of `shard`, unless it is already set.
    pub(crate) fn set_key(&self, shard: ShardId, key: &[u8; 32]) {
        if let Some(cell) = self.0.get(usize::from(shard.0)) {
            cell.get_or_init(|| {
                let hmac = hmac::Key::new(hmac::HMAC_SHA256, key);
                let siphash =
                    *hmac::sign(&hmac, b"siphash key").as_ref().first_chunk().expect("a tag has 32 bytes");
                ShardKey { hmac, siphash }
            });
        }
    }

    /// Returns an id that distinguishes this cluster's events from those of any other cluster, or `None`
    /// until the key of shard 0 is known. A re-created or restored cluster has a new key, except that
    /// restores by releases up to 0.2.0 changed only the name.
    pub(crate) fn history_id(&self, cluster_name: &str) -> Option<HistoryId> {
        let mac = self.mac(ShardId(0), &[b"history ", cluster_name.as_bytes()])?;
        mac.as_ref().first_chunk().copied()
    }

    /// Returns a signer for URL tickets issued at `now`.
    pub(crate) fn url_signer(&self, now: UnixMillis, credential: Credential) -> StreamUrlSigner<'_> {
        StreamUrlSigner { keys: Some(self), now, credential, hides_fraud_codes: false }
    }

    /// Issues a ticket for reconnecting to a stream.
    pub(crate) fn issue_resume_ticket(
        &self,
        subject: StreamTicketSubject<'_>,
        grant: Grant,
    ) -> Option<String> {
        self.append_ticket(String::new(), subject, grant, time::now().after(RESUME_TICKET_TTL), 0)
    }

    fn append_ticket(
        &self,
        mut text: String,
        subject: StreamTicketSubject<'_>,
        grant: Grant,
        expires_at: UnixMillis,
        flags: u8,
    ) -> Option<String> {
        let mut ticket = [0; TICKET_BYTES + 8];
        let mut length = TICKET_BYTES;
        ticket[0] = if grant.audience == ResponseAudience::Buyer { flags | BUYER_FLAG } else { flags };
        ticket[1..PAYLOAD_BYTES].copy_from_slice(&expires_at.0.to_be_bytes());
        let signature = self.signature(subject, &ticket[..PAYLOAD_BYTES], grant.credential)?;
        ticket[PAYLOAD_BYTES..TICKET_BYTES].copy_from_slice(&signature);
        if let Credential::Session(_, session_expiry) = grant.credential {
            ticket[TICKET_BYTES..].copy_from_slice(&session_expiry.0.to_be_bytes());
            length = ticket.len();
        }
        let mut encoded = [0; 2 * TICKET_BYTES];
        let encoded_length = URL_SAFE_NO_PAD.encode_slice(&ticket[..length], &mut encoded).ok()?;
        text.push_str(str::from_utf8(&encoded[..encoded_length]).ok()?);
        Some(text)
    }

    /// Returns `None` unless the ticket is for `subject`, has not expired, and its credential is not revoked.
    pub(crate) fn verify(
        &self,
        subject: StreamTicketSubject<'_>,
        ticket: &str,
        authenticator: &Authenticator,
    ) -> Option<Grant> {
        let mut bytes = [0; TICKET_BYTES + 8];
        let length = URL_SAFE_NO_PAD.decode_slice(ticket, &mut bytes).ok()?;
        let (ticket, rest) = bytes[..length].split_at_checked(TICKET_BYTES)?;
        let (payload, signature) = ticket.split_at(PAYLOAD_BYTES);
        let read_time = |bytes: &[u8]| Some(UnixMillis(u64::from_be_bytes(bytes.try_into().ok()?)));
        let session_expiry = if rest.is_empty() { None } else { Some(read_time(rest)?) };
        // A sign-out is forgotten when its session expires, so the session's tickets must end then.
        if time::now() >= read_time(&payload[1..])?.min(session_expiry.unwrap_or(UnixMillis::NEVER)) {
            return None;
        }
        let credential = authenticator.valid_credentials(session_expiry).find(|&credential| {
            self.signature(subject, payload, credential)
                .is_some_and(|expected| signature.ct_eq(&expected).into())
        })?;
        let audience =
            if payload[0] & BUYER_FLAG != 0 { ResponseAudience::Buyer } else { ResponseAudience::Observer };
        Some(Grant { audience, credential })
    }

    fn signature(
        &self,
        subject: StreamTicketSubject<'_>,
        payload: &[u8],
        credential: Credential,
    ) -> Option<[u8; SIGNATURE_BYTES]> {
        let mut text = [0; Hyphenated::LENGTH];
        let (shard, kind, id): (_, &[u8], &[u8]) = match subject {
            StreamTicketSubject::Stock(id) => {
                (id.shard(u16::try_from(self.0.len()).unwrap_or(u16::MAX)), b"stock ", id.as_bytes())
            }
            StreamTicketSubject::Reservation(id) => {
                Uuid::from_bytes(id.0).hyphenated().encode_lower(&mut text);
                (id.shard(), b"reservation ", &text)
            }
        };

        let sign = |parts: &[&[u8]]| {
            if payload[0] & SIPHASH_FLAG == 0 {
                return self.mac(shard, parts)?.as_ref().first_chunk().copied();
            }
            let mut hasher = SipHasher24::new_with_key(&self.key(shard)?.siphash);
            for part in parts {
                hasher.write(part);
            }
            Some(hasher.finish128().as_bytes())
        };

        match credential {
            Credential::Irrevocable => sign(&[payload, kind, id]),
            Credential::ApiToken(hash) => sign(&[payload, kind, id, b" token ", &hash]),
            Credential::Session(hash, time) => {
                sign(&[payload, kind, id, b" session ", &hash, &time.0.to_be_bytes()])
            }
            Credential::SignIn(time) => sign(&[payload, kind, id, b" sign-in ", &time.0.to_be_bytes()]),
        }
    }

    fn mac(&self, shard: ShardId, parts: &[&[u8]]) -> Option<hmac::Tag> {
        let mut context = hmac::Context::with_key(&self.key(shard)?.hmac);
        for part in parts.iter() {
            context.update(part);
        }
        Some(context.sign())
    }

    fn key(&self, shard: ShardId) -> Option<&ShardKey> {
        self.0.get(usize::from(shard.0))?.get()
    }
}

/// Builder of stream URLs with signed tickets.
pub(crate) struct StreamUrlSigner<'a> {
    /// `None` disables signing.
    keys: Option<&'a StreamTicketKeys>,
    now: UnixMillis,
    credential: Credential,
    /// Whether the caller must not read decline codes that suggest fraud. It is here because no reservation is
    /// rendered without its caller's signer, so no route can forget it.
    pub(crate) hides_fraud_codes: bool,
}

impl StreamUrlSigner<'_> {
    /// Signer that produces no URLs.
    pub(crate) const NONE: StreamUrlSigner<'static> = StreamUrlSigner {
        keys: None,
        now: UnixMillis(0),
        credential: Credential::Irrevocable,
        hides_fraud_codes: false,
    };

    /// Signs as of another time.
    pub(crate) fn at(&self, now: UnixMillis) -> Self {
        StreamUrlSigner { now, ..*self }
    }

    pub(crate) fn stock_url(&self, product: &ProductView) -> Option<String> {
        let expires_at = url_ticket_expiry(product.created_at, self.now);
        let url = format!("/v1/products/{}/stock/stream?ticket=", product.id);
        let grant = Grant { audience: ResponseAudience::Observer, credential: self.credential };
        self.keys?.append_ticket(
            url,
            StreamTicketSubject::Stock(&product.id),
            grant,
            expires_at,
            SIPHASH_FLAG,
        )
    }

    /// Returns the URL of a reservation stream that shows the fields that `audience` may see.
    pub(crate) fn reservation_url(
        &self,
        reservation: &ReservationView,
        audience: ResponseAudience,
    ) -> Option<String> {
        let expires_at = url_ticket_expiry(reservation.created_at, self.now);
        let keys = self.keys?;
        // This is a hot path: every successful reservation response has this URL. Build it in one allocation.
        let mut url = String::with_capacity(RESERVATION_URL_BYTES);
        push_reservation_path(&mut url, reservation.id);
        url.push_str("/stream?ticket=");
        let grant = Grant { audience, credential: self.credential };
        keys.append_ticket(
            url,
            StreamTicketSubject::Reservation(reservation.id),
            grant,
            expires_at,
            SIPHASH_FLAG,
        )
    }
}

pub(crate) fn push_reservation_path(text: &mut String, id: ReservationId) {
    text.push_str("/v1/reservations/");
    text.push_str(Uuid::from_bytes(id.0).hyphenated().encode_lower(&mut [0; Hyphenated::LENGTH]));
}

/// Returns the expiry of a URL ticket issued at `now` for a resource created at `created_at`.
fn url_ticket_expiry(created_at: UnixMillis, now: UnixMillis) -> UnixMillis {
    let steps = now.since(created_at).0 / EXPIRY_STEP.0;
    created_at.after(DurationMillis(steps * EXPIRY_STEP.0)).after(URL_TICKET_TTL)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::http::identity::{ApiTokens, BuyerAuth};

    fn keys_from_byte(key: u8) -> StreamTicketKeys {
        let keys = StreamTicketKeys::new(1);
        keys.set_key(ShardId(0), &[key; 32]);
        keys
    }

    /// Signs and verifies tickets that are bound to no credential.
    impl StreamTicketKeys {
        fn issue(
            &self,
            subject: StreamTicketSubject<'_>,
            audience: ResponseAudience,
            flags: u8,
        ) -> Option<String> {
            let grant = Grant { audience, credential: Credential::Irrevocable };
            self.append_ticket(String::new(), subject, grant, time::now().after(URL_TICKET_TTL), flags)
        }

        fn audience(&self, subject: StreamTicketSubject<'_>, ticket: &str) -> Option<ResponseAudience> {
            let authenticator = Authenticator::new(BuyerAuth::Open, ApiTokens::default(), None);
            self.verify(subject, ticket, &authenticator).map(|grant| grant.audience)
        }
    }

    fn reservation_subject(number: u64) -> StreamTicketSubject<'static> {
        StreamTicketSubject::Reservation(ReservationId::new(ShardId(0), 1, number))
    }

    #[test]
    fn ticket_is_bound_to_subject_and_key() {
        let phone = "phone".parse().expect("an id");
        let stock = StreamTicketSubject::Stock(&phone);
        let audiences = [ResponseAudience::Buyer, ResponseAudience::Observer];
        for (audience, flags) in audiences.into_iter().flat_map(|it| [(it, 0), (it, SIPHASH_FLAG)]) {
            let ticket = keys_from_byte(7).issue(reservation_subject(1), audience, flags).expect("a ticket");
            assert_eq!(keys_from_byte(7).audience(reservation_subject(1), &ticket), Some(audience));
            assert_eq!(keys_from_byte(7).audience(reservation_subject(2), &ticket), None);
            assert_eq!(keys_from_byte(7).audience(stock, &ticket), None);
            assert_eq!(keys_from_byte(8).audience(reservation_subject(1), &ticket), None);
            assert_eq!(StreamTicketKeys::new(1).audience(reservation_subject(1), &ticket), None);
        }
    }

    /// The format must not change, because old and new nodes verify each other's tickets in a rolling
    /// upgrade.
    #[test]
    fn ticket_format_is_stable() {
        let (phone, id) = ("phone".parse().expect("an id"), ReservationId([0; 16]));
        for (subject, ticket) in [
            (StreamTicketSubject::Stock(&phone), "AQAAA7ssw9gA6hX_cpJX346hm5gkVaCvDQ"),
            (StreamTicketSubject::Reservation(id), "AQAAA7ssw9gAlLdO3keef6lWrzul6Gxeiw"),
            // Signed with OpenSSL's SipHash.
            (StreamTicketSubject::Stock(&phone), "AwAAA7ssw9gA058PLD-Cfk8t4cEU4U93RA"),
            (StreamTicketSubject::Reservation(id), "AwAAA7ssw9gAUUtQFSRJz-vzigDg09Mctg"),
        ] {
            assert_eq!(keys_from_byte(7).audience(subject, ticket), Some(ResponseAudience::Buyer));
        }
    }

    #[test]
    fn history_id_depends_on_key_and_cluster_name() {
        let history_id = keys_from_byte(7).history_id("shop").expect("the first shard's key is known");
        assert_eq!(keys_from_byte(7).history_id("shop"), Some(history_id), "same id on every node");
        assert_ne!(
            keys_from_byte(8).history_id("shop"),
            Some(history_id),
            "a re-created cluster has another id"
        );
        assert_ne!(keys_from_byte(7).history_id("restored"), Some(history_id));
        assert_eq!(StreamTicketKeys::new(1).history_id("shop"), None);
    }

    #[test]
    fn tampered_or_truncated_ticket_is_rejected() {
        let keys = keys_from_byte(7);
        for flags in [0, SIPHASH_FLAG] {
            let valid =
                keys.issue(reservation_subject(1), ResponseAudience::Observer, flags).expect("a ticket");
            let bytes = URL_SAFE_NO_PAD.decode(&valid).expect("base64");
            for index in 0..bytes.len() {
                let mut tampered = bytes.clone();
                tampered[index] ^= 1;
                assert_eq!(
                    keys.audience(reservation_subject(1), &URL_SAFE_NO_PAD.encode(tampered)),
                    None,
                    "{index}"
                );
                assert_eq!(
                    keys.audience(reservation_subject(1), &URL_SAFE_NO_PAD.encode(&bytes[..index])),
                    None
                );
            }
            for wrong in ["", "?", "a", &valid.repeat(2), &format!("{valid}="), &format!("{valid}AAAA")] {
                assert_eq!(keys.audience(reservation_subject(1), wrong), None, "{wrong}");
            }
        }
    }

    #[test]
    fn url_ticket_expires_within_a_minute() {
        let created_at = UnixMillis(1_000_000);
        for (age, ttl) in [(0, 60_000), (9_999, 50_001), (10_000, 60_000), (3_605_000, 55_000)] {
            let now = UnixMillis(created_at.0 + age);
            assert_eq!(url_ticket_expiry(created_at, now).since(now), DurationMillis(ttl), "{age}");
        }
        let grant = Grant { audience: ResponseAudience::Buyer, credential: Credential::Irrevocable };
        let expired = keys_from_byte(7)
            .append_ticket(String::new(), reservation_subject(1), grant, time::now(), 0)
            .expect("a ticket");
        assert_eq!(keys_from_byte(7).audience(reservation_subject(1), &expired), None);
    }
}
