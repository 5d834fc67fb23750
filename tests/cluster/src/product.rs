//! Test products, and the rotation that replaces a product when it sells out.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex};

use engine::ProductId;
use serde_json::{Value, json};

use crate::api::Api;

/// Number of shards in a test cluster, which is the default.
pub(crate) const SHARDS: u16 = 3;

/// Returns the shard of a product.
pub fn shard_of(product: &str) -> u16 {
    ProductId::new(product).expect("a well-formed id").shard(SHARDS).0
}

/// Definition of a test product.
#[derive(Clone, Debug)]
pub struct Product {
    pub id: String,
    pub stock: u64,
    pub hold_seconds: u64,
    pub max_per_buyer: u32,
    pub payment: &'static str,
}

impl Product {
    /// Creates a product whose holds outlast the test.
    pub fn new(id: impl Into<String>, stock: u64) -> Product {
        Product { id: id.into(), stock, hold_seconds: 3_600, max_per_buyer: 1, payment: "external" }
    }

    /// Creates a product whose id starts with `name` and hashes to `shard`.
    pub fn on_shard(shard: u16, name: &str, stock: u64) -> Product {
        let ids = (0..).map(|n| format!("{name}-{n}"));
        let id = ids.into_iter().find(|id| shard_of(id) == shard).expect("some id hashes to the shard");
        Product::new(id, stock)
    }

    /// Sets the hold duration.
    pub fn with_hold_seconds(self, seconds: u64) -> Product {
        Product { hold_seconds: seconds, ..self }
    }

    /// Makes the product payable through the payment provider.
    pub fn with_provider_payment(self) -> Product {
        Product { payment: "provider", ..self }
    }

    /// Returns the body of the `PUT` request.
    pub fn to_json(&self) -> Value {
        json!({
            "name": self.id, "price": {"amount": PRICE, "currency": "usd"}, "stock": self.stock,
            "hold_seconds": self.hold_seconds, "max_per_buyer": self.max_per_buyer, "payment": self.payment,
        })
    }
}

/// Unit price in minor units.
pub const PRICE: u64 = 1_000;

/// A sequence of identical products, with one on sale at a time. Clones share state.
#[derive(Clone, Debug)]
pub struct ProductRotation(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    /// The first product and the template for later ones.
    first: Product,
    restock: bool,
    api: Api,
    product_ids: Mutex<Vec<String>>,
    next_number: AtomicU64,
    /// Serializes the creation of the next product.
    restock_lock: tokio::sync::Mutex<()>,
}

impl ProductRotation {
    /// Creates `first` and starts the rotation with it.
    pub async fn start(api: Api, first: Product, restock: bool) -> ProductRotation {
        api.put_product(&first).await;
        let product_ids = Mutex::new(vec![first.id.clone()]);
        let (next_number, restock_lock) = (AtomicU64::new(1), tokio::sync::Mutex::default());
        ProductRotation(Arc::new(Inner { first, restock, api, product_ids, next_number, restock_lock }))
    }

    /// Returns the id of the product on sale.
    pub fn current(&self) -> String {
        self.0.product_ids.lock().expect("lock is not poisoned").last().expect("at least one product").clone()
    }

    /// Returns the ids of all products created so far.
    pub fn all(&self) -> Vec<String> {
        self.0.product_ids.lock().expect("lock is not poisoned").clone()
    }

    /// Creates the next product if restocking is enabled and `sold_out` is still the current one.
    pub async fn restock(&self, sold_out: &str) {
        if !self.0.restock {
            return;
        }
        let _guard = self.0.restock_lock.lock().await;
        if self.current() != sold_out {
            return;
        }
        let number = self.0.next_number.fetch_add(1, Relaxed);
        let next = Product { id: format!("{}-{number}", self.0.first.id), ..self.0.first.clone() };
        self.0.api.put_product(&next).await;
        self.0.product_ids.lock().expect("lock is not poisoned").push(next.id);
    }
}
