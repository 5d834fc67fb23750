//! The JSON form of quotas.

use engine::quota::QuotaView;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Capacity that several products of a group share.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
#[schema(as = Quota)]
pub struct QuotaJson {
    pub name: String,
    pub capacity: u64,
    pub products: Vec<String>,
    pub usage: QuotaUsageJson,
}

/// The units of all products of a quota. They add up to its `capacity`.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
#[schema(as = QuotaUsage)]
pub struct QuotaUsageJson {
    pub available: u64,
    pub held: u64,
    pub sold: u64,
}

/// All quotas of a group.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
#[schema(as = Quotas)]
pub struct QuotaListJson {
    pub data: Vec<QuotaJson>,
}

impl From<&QuotaView> for QuotaJson {
    fn from(&QuotaView { ref name, ref terms, held, sold }: &QuotaView) -> QuotaJson {
        let usage = QuotaUsageJson { available: terms.capacity.saturating_sub(held + sold), held, sold };
        QuotaJson {
            name: name.to_string(),
            capacity: terms.capacity,
            products: terms.products.iter().map(|id| id.to_string()).collect(),
            usage,
        }
    }
}
