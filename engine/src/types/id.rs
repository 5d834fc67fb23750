//! Object ids: version 7 UUIDs that embed their shard.
//!
//! The HTTP gateway generates ids and passes them in commands, so the state machine needs no randomness. A
//! version 7 UUID has 48 bits of milliseconds, the version, 12 free bits (here the shard), the variant and 62
//! random bits (RFC 9562, 5.7).

use std::fmt;
use std::str::FromStr;

use bincode::de::Decoder;
use bincode::error::DecodeError;
use bincode::{Decode, Encode};
pub use primitives::ShardId;
use uuid::Uuid;

use super::decode;
use super::text::ProductId;

impl ProductId {
    /// Returns the id with the part after its group in lowercase. Groups that differ by case are different sales.
    pub fn without_case(&self) -> String {
        let (group, name) = self.split_at(self.group().len());
        group.to_owned() + &name.to_ascii_lowercase()
    }

    /// Returns the shard that owns this product. It hashes the product's group with 64-bit FNV-1a, drops the
    /// low 16 bits and takes the result modulo `shard_count`. This function and a cluster's shard count must
    /// never change, or stored products would be looked up on the wrong shard.
    pub fn shard(&self, shard_count: u16) -> ShardId {
        let hash = self.group().bytes().fold(0xcbf2_9ce4_8422_2325_u64, |hash, byte| {
            (hash ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3)
        });
        let shard = (hash >> 16) % u64::from(shard_count.max(1));
        ShardId(u16::try_from(shard).expect("a remainder of a u16 divisor fits in u16"))
    }
}

/// The error returned when a string is not a valid id.
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
#[error("an id must be a UUID, like 0193a0c0-7001-7a3b-8000-3f0c5a1d2e4f")]
pub struct ParseIdError;

/// Declares a 16-byte id type. It has an alignment of 1, so it adds no padding to records.
macro_rules! id {
    ($(#[$doc:meta])* $name:ident) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Encode)]
        pub struct $name(pub [u8; 16]);

        impl<C> Decode<C> for $name {
            #[inline]
            fn decode<D: Decoder<Context = C>>(decoder: &mut D) -> Result<$name, DecodeError> {
                decode::array(decoder).map($name)
            }
        }

        bincode::impl_borrow_decode!($name);

        impl $name {
            /// Creates an id on `shard` from the caller's timestamp and random bits.
            pub fn new(shard: ShardId, millis: u64, random: u64) -> $name {
                let high = (millis << 16) | 0x7000 | u64::from(shard.0 & 0x0fff);
                let low = (random & 0x3fff_ffff_ffff_ffff) | 0x8000_0000_0000_0000;
                $name(((u128::from(high) << 64) | u128::from(low)).to_be_bytes())
            }

            /// Returns the shard embedded in the id.
            pub fn shard(&self) -> ShardId {
                ShardId(u16::from_be_bytes([self.0[6], self.0[7]]) & 0x0fff)
            }

            /// Returns the creation timestamp in milliseconds.
            pub fn timestamp_ms(&self) -> u64 {
                let [a, b, c, d, e, f, ..] = self.0;
                u64::from_be_bytes([0, 0, a, b, c, d, e, f])
            }

            /// Returns the low 64 bits, of which 62 are random. Clients cannot choose them, so they can serve
            /// as a hash.
            pub fn random_bits(&self) -> u64 {
                let [.., a, b, c, d, e, f, g, h] = self.0;
                u64::from_be_bytes([a, b, c, d, e, f, g, h])
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                Uuid::from_bytes(self.0).hyphenated().fmt(f)
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::Display::fmt(self, f)
            }
        }

        impl FromStr for $name {
            type Err = ParseIdError;

            fn from_str(text: &str) -> Result<$name, ParseIdError> {
                Uuid::try_parse(text).map(|uuid| $name(uuid.into_bytes())).map_err(|_| ParseIdError)
            }
        }
    };
}

id!(
    /// A reservation's id.
    ReservationId
);
id!(
    /// An order's id.
    OrderId
);
id!(
    /// A refund's id.
    RefundId
);
id!(
    /// The id of a return, in which units of an order go back on sale.
    ReturnId
);
id!(
    /// A stock adjustment's id.
    AdjustmentId
);
id!(
    /// The id of a pending sign-in by email.
    SignInId
);
id!(
    /// The id of an entry in the activity log.
    ActivityId
);
id!(
    /// An event's id.
    EventId
);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn id_is_uuid_v7_with_shard() {
        let id = ReservationId::new(ShardId(2_731), 1_763_856_000_123, u64::MAX);
        let uuid = Uuid::from_bytes(id.0);
        assert_eq!(uuid.get_version_num(), 7);
        assert_eq!(uuid.get_variant(), uuid::Variant::RFC4122);
        assert_eq!(uuid.get_timestamp().map(|t| t.to_unix()), Some((1_763_856_000, 123_000_000)));
        assert_eq!((id.shard(), id.timestamp_ms()), (ShardId(2_731), 1_763_856_000_123));
        assert_eq!(id.to_string().parse(), Ok(id));
    }

    #[test]
    fn products_of_a_group_share_a_shard_and_groups_spread() {
        let shard_of = |id: &str| ProductId::new(id).expect("valid id").shard(3);
        assert_eq!(shard_of("sneaker.42"), shard_of("sneaker.43"));
        let mut counts = [0; 3];
        (0..300).for_each(|n| counts[usize::from(shard_of(&format!("product-{n}")).0)] += 1);
        assert!(counts.iter().all(|&count| count > 70), "{counts:?}");
    }
}
