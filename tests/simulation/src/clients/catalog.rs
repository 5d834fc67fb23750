//! Generates the products for a simulation run.

use std::cell::Cell;
use std::ops::RangeInclusive;

use engine::command::PutProduct;
use engine::{DurationMillis, Money, PaymentMode, ProductId, SaleTerms, ShardId, UnixMillis};

use crate::rng::SimRng;

/// A product, its shard and the command that creates it.
#[derive(Debug)]
pub(crate) struct SimProduct {
    pub(crate) id: ProductId,
    pub(crate) shard: ShardId,
    pub(crate) put_command: PutProduct,
}

impl SimProduct {
    pub(crate) fn uses_payment_provider(&self) -> bool {
        self.put_command.terms.payment_mode == PaymentMode::Provider
    }
}

#[derive(Debug)]
pub(crate) struct SimCatalog {
    pub(crate) products: Vec<SimProduct>,
    /// Whether the simulated operator has created the products in the cluster.
    pub(crate) is_created: Cell<bool>,
}

pub(super) const HOLD_SECONDS_RANGE: RangeInclusive<u64> = 2..=12;

impl SimCatalog {
    /// Generates two to five products with a mix of scarce and ample stock. If `has_payment_provider` is set,
    /// most of them are paid through the payment provider.
    pub(crate) fn random(rng: &SimRng, shard_count: u16, has_payment_provider: bool) -> SimCatalog {
        let count = rng.in_range(2..=5);
        let product =
            |number| random_product(&format!("thing{number}.a"), rng, shard_count, has_payment_provider);
        let products = (0..count).map(product).collect();
        SimCatalog { products, is_created: Cell::new(false) }
    }
}

pub(super) fn random_product(
    id: &str,
    rng: &SimRng,
    shard_count: u16,
    has_payment_provider: bool,
) -> SimProduct {
    let id: ProductId = id.parse().expect("valid product id");
    let stock = if rng.percent_chance(60) { rng.in_range(1..=12) } else { rng.in_range(50..=400) };
    let terms = SaleTerms {
        name: "A thing".parse().expect("valid name"),
        price: unit_price(),
        stock,
        max_per_buyer: u32::try_from(rng.in_range(2..=6)).expect("the limit fits in u32"),
        max_per_buyer_in_group: None,
        hold_duration: DurationMillis::from_secs(rng.in_range(HOLD_SECONDS_RANGE)),
        opens_at: UnixMillis(0),
        closes_at: None,
        payment_mode: random_payment_mode(rng, has_payment_provider),
        lane_count: 1,
    };
    let shard = id.shard(shard_count);
    let put_command = PutProduct { product: id.clone(), terms, if_revision: None };
    SimProduct { id, shard, put_command }
}

fn random_payment_mode(rng: &SimRng, has_payment_provider: bool) -> PaymentMode {
    if has_payment_provider && rng.percent_chance(70) {
        PaymentMode::Provider
    } else if rng.percent_chance(70) {
        PaymentMode::External
    } else {
        PaymentMode::None
    }
}

/// Returns the unit price of every product.
pub(crate) fn unit_price() -> Money {
    Money { amount: 100, currency: "usd".parse().expect("valid currency") }
}
