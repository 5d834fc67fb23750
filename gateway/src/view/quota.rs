//! The JSON form of quotas.

use engine::quota::QuotaView;
use serde::Serialize;
use utoipa::ToSchema;

/// Capacity that several products of a group share.
#[derive(Serialize, ToSchema)]
#[schema(as = Quota)]
pub(crate) struct QuotaJson<'a> {
    name: &'a str,
    capacity: u64,
    products: Vec<&'a str>,
    usage: QuotaUsageJson,
}

/// The units of all products of a quota. They add up to its `capacity`.
#[derive(Serialize, ToSchema)]
#[schema(as = QuotaUsage)]
struct QuotaUsageJson {
    available: u64,
    held: u64,
    sold: u64,
}

/// All quotas of a group.
#[derive(Serialize, ToSchema)]
#[schema(as = Quotas)]
pub(crate) struct QuotaListJson<'a> {
    pub(crate) data: Vec<QuotaJson<'a>>,
}

impl<'a> From<&'a QuotaView> for QuotaJson<'a> {
    fn from(&QuotaView { ref name, ref terms, held, sold }: &'a QuotaView) -> QuotaJson<'a> {
        let usage = QuotaUsageJson { available: terms.capacity.saturating_sub(held + sold), held, sold };
        QuotaJson {
            name,
            capacity: terms.capacity,
            products: terms.products.iter().map(|id| &**id).collect(),
            usage,
        }
    }
}
