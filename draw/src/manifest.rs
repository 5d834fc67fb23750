//! The terms of a draw. Before the draw, a hash of these terms and the entries is published as the draw's
//! commitment.

use std::collections::BTreeMap;
use std::fmt;

use jiff::Timestamp;
use serde::de::{self, MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};

use crate::encoding::{FormatError, Hex, format_time, from_json};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Manifest {
    /// The id of the product group whose stock is drawn.
    pub product_group: String,
    /// The hash of the drand chain to use. drand is a public randomness beacon, and a chain is its series of
    /// signed, numbered rounds.
    pub beacon_chain_hash: [u8; 32],
    /// The beacon round whose signature decides the draw.
    pub beacon_round: u64,
    /// The Unix time after which buyers can no longer enter the draw.
    pub closes_at_ms: u64,
    /// Units to be drawn, by product id.
    pub stock: BTreeMap<String, u64>,
}

/// A manifest as JSON. The commitment hashes this text, so the order of the fields must not change.
#[derive(Deserialize, Serialize)]
#[serde(deny_unknown_fields, expecting = "an object")]
struct ManifestDocument {
    group: String,
    chain: Hex<32>,
    round: u64,
    closes_at: String,
    #[serde(deserialize_with = "deserialize_stock")]
    stock: BTreeMap<String, u64>,
}

impl Manifest {
    /// Returns the exact text that the commitment covers.
    pub fn to_json(&self) -> String {
        let document = ManifestDocument {
            group: self.product_group.clone(),
            chain: Hex(self.beacon_chain_hash),
            round: self.beacon_round,
            closes_at: format_time(self.closes_at_ms),
            stock: self.stock.clone(),
        };
        serde_json::to_string(&document).expect("a manifest serializes")
    }

    /// Parses a manifest, and rejects any text that two verifiers could read differently.
    pub fn from_json(json: &str) -> Result<Manifest, FormatError> {
        let ManifestDocument { group: product_group, chain, round: beacon_round, closes_at, stock } =
            from_json(json.as_bytes())?;
        // The commitment hashes the draw's entries as lines of comma-separated text. If ids could contain a
        // comma or a newline, two different lists of entries could have the same commitment.
        if let Some(id) = stock.keys().chain([&product_group]).find(|id| !is_valid_id(id)) {
            return Err(FormatError::new(format_args!(
                "an id must have 1 to 64 characters of A-Z a-z 0-9 _ . -, found {id:?}"
            )));
        }
        if beacon_round == 0 {
            return Err(FormatError::new("round: rounds start at 1"));
        }
        let time = closes_at.parse::<Timestamp>().ok();
        let closes_at_ms =
            time.and_then(|time| u64::try_from(time.as_millisecond()).ok()).ok_or_else(|| {
                FormatError::new(format_args!("closes_at: expected an RFC 3339 time, found {closes_at:?}"))
            })?;
        Ok(Manifest { product_group, beacon_chain_hash: chain.0, beacon_round, closes_at_ms, stock })
    }
}

fn is_valid_id(id: &str) -> bool {
    (1..=64).contains(&id.len())
        && id.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_.-".contains(&byte))
}

/// Deserializes the stock, and rejects a repeated product id. JSON parsers disagree on which of two equal
/// keys counts, so a repeated product would give one commitment two possible stocks.
fn deserialize_stock<'de, D: Deserializer<'de>>(deserializer: D) -> Result<BTreeMap<String, u64>, D::Error> {
    struct StockVisitor;

    impl<'de> Visitor<'de> for StockVisitor {
        type Value = BTreeMap<String, u64>;

        fn expecting(&self, formatter: &mut fmt::Formatter) -> fmt::Result {
            formatter.write_str("an object")
        }

        fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Self::Value, A::Error> {
            let mut stock = BTreeMap::new();
            while let Some((id, units)) = map.next_entry::<String, u64>()? {
                if stock.contains_key(&id) {
                    return Err(de::Error::custom(format_args!("duplicate product {id:?}")));
                }
                stock.insert(id, units);
            }
            Ok(stock)
        }
    }

    deserializer.deserialize_map(StockVisitor)
}
