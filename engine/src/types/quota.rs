//! Quotas: capacity that several products of a group share.

use std::collections::BTreeMap;

use bincode::{Decode, Encode};

use super::product::Stock;
use super::text::{GroupId, ProductId, QuotaName};

/// Creates, replaces or deletes a quota.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct SetQuota {
    pub group: GroupId,
    pub name: QuotaName,
    /// `None` deletes the quota.
    pub terms: Option<QuotaTerms>,
}

#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct QuotaTerms {
    /// The limit on the held and sold units of all `products` together.
    pub capacity: u64,
    pub products: Vec<ProductId>,
}

#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct QuotaView {
    pub name: QuotaName,
    pub terms: QuotaTerms,
    pub held: u64,
    pub sold: u64,
}

/// The units for which a quota has room. For a product, each field is the least among its quotas.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct QuotaRoom {
    pub available: u64,
    /// The room if every hold ended unpaid.
    pub unsold: u64,
}

impl QuotaRoom {
    pub(crate) fn least(self, other: QuotaRoom) -> QuotaRoom {
        QuotaRoom { available: self.available.min(other.available), unsold: self.unsold.min(other.unsold) }
    }

    /// Returns the room in both a product's stock and its quotas.
    #[inline]
    pub fn of_product(stock: &Stock, quotas: Option<QuotaRoom>) -> QuotaRoom {
        let own = QuotaRoom {
            available: stock.available,
            unsold: stock.available.saturating_add(stock.held).saturating_sub(stock.shortfall()),
        };
        quotas.map_or(own, |quotas| own.least(quotas))
    }
}

/// Fills a group's quotas product by product, and returns the available units that do not fit. Adding up each
/// product's own room would count a shared quota several times.
pub fn units_over_quota(quotas: &[QuotaView], available_of: &dyn Fn(&ProductId) -> u64) -> u64 {
    let mut rooms =
        Vec::from_iter(quotas.iter().map(|it| it.terms.capacity.saturating_sub(it.held + it.sold)));
    let mut quotas_by_product = BTreeMap::<_, Vec<_>>::new();
    for (index, quota) in quotas.iter().enumerate() {
        for product in &quota.terms.products {
            quotas_by_product.entry(product).or_default().push(index);
        }
    }
    let mut products = Vec::from_iter(quotas_by_product);
    // A weekend pass would take the room of two day tickets.
    products.sort_by_key(|(_, quotas)| quotas.len());
    let mut excess = 0;
    for (product, quotas) in products {
        let available = available_of(product);
        let units = quotas.iter().map(|&index| rooms[index]).fold(available, u64::min);
        for index in quotas {
            rooms[index] -= units;
        }
        excess += available - units;
    }
    excess
}
