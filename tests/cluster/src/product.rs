//! Products that tests create in a cluster.

use engine::ProductId;
use serde_json::{Value, json};

/// Number of shards in a test cluster, unless the test chooses another number.
pub(crate) const DEFAULT_SHARD_COUNT: u16 = 3;

/// Returns the shard of a product in a cluster of [`DEFAULT_SHARD_COUNT`] shards.
pub fn shard_of(product: &str) -> u16 {
    ProductId::new(product).expect("a well-formed id").shard(DEFAULT_SHARD_COUNT).0
}

#[derive(Clone, Debug)]
pub struct Product {
    pub id: String,
    pub stock: u64,
    pub hold_seconds: u64,
    pub max_per_buyer: u32,
    pub payment_mode: &'static str,
}

impl Product {
    /// Creates a product whose reservations do not expire during the test.
    pub fn new(id: impl Into<String>, stock: u64) -> Product {
        Product { id: id.into(), stock, hold_seconds: 3_600, max_per_buyer: 1, payment_mode: "external" }
    }

    /// Creates a product whose id starts with `id_prefix` and hashes to `shard`.
    pub fn on_shard(shard: u16, id_prefix: &str, stock: u64) -> Product {
        let id = (0..)
            .map(|n| format!("{id_prefix}-{n}"))
            .find(|id| shard_of(id) == shard)
            .expect("some id hashes to the shard");
        Product::new(id, stock)
    }

    pub fn with_hold_seconds(self, seconds: u64) -> Product {
        Product { hold_seconds: seconds, ..self }
    }

    pub fn with_provider_payment(self) -> Product {
        Product { payment_mode: "provider", ..self }
    }

    /// Returns the body of the `PUT` request that creates the product.
    pub fn to_json(&self) -> Value {
        json!({
            "name": self.id, "price": {"amount": UNIT_PRICE_CENTS, "currency": "usd"}, "stock": self.stock,
            "hold_seconds": self.hold_seconds, "max_per_buyer": self.max_per_buyer, "payment": self.payment_mode,
        })
    }
}

/// Unit price of every test product, in US cents.
pub const UNIT_PRICE_CENTS: u64 = 1_000;
