//! Lists reservations and orders in the fake backend that the HTTP gateway's tests use.

use std::sync::MutexGuard;

use async_trait::async_trait;
use engine::view::{OrderStatus, OrderView, ReservationStatus, ReservationView};
use engine::{BuyerId, MerchantReference, OrderId, ProductId, ReservationId, ShardId};
use gateway::backend_api::{ListFilter, ListPage, ListQueryUnavailable, ReservationAndOrderLister};

use super::{BackendState, FakeBackend};

#[async_trait]
impl ReservationAndOrderLister for FakeBackend {
    async fn list_reservations(
        &self,
        filter: ListFilter<ReservationStatus>,
        skipped_shards: Vec<ShardId>,
        after: Option<ReservationId>,
        limit: usize,
    ) -> Result<ListPage<ReservationView>, ListQueryUnavailable> {
        let state = self.state_or_injected_error()?;
        let matching = state.reservations.values().rev().filter(|view| {
            after.is_none_or(|after| view.id < after)
                && !skipped_shards.contains(&view.id.shard())
                && matches_filter(&filter, &view.product, &view.buyer, view.reference.as_ref(), view.status)
        });
        Ok(first_page(matching.cloned().collect(), limit))
    }

    async fn list_orders(
        &self,
        filter: ListFilter<OrderStatus>,
        skipped_shards: Vec<ShardId>,
        after: Option<OrderId>,
        limit: usize,
    ) -> Result<ListPage<OrderView>, ListQueryUnavailable> {
        let state = self.state_or_injected_error()?;
        let matching = state.orders.values().rev().filter(|view| {
            after.is_none_or(|after| view.id < after)
                && !skipped_shards.contains(&view.id.shard())
                && filter.matches_order(view)
        });
        Ok(first_page(matching.cloned().collect(), limit))
    }
}

impl FakeBackend {
    fn state_or_injected_error(&self) -> Result<MutexGuard<'_, BackendState>, ListQueryUnavailable> {
        let state = Some(self.state()).filter(|state| !state.should_fail_list_queries);
        state.ok_or_else(|| ListQueryUnavailable { reason: "injected list failure".to_owned() })
    }
}

fn matches_filter<S: Copy + PartialEq>(
    filter: &ListFilter<S>,
    product: &ProductId,
    buyer: &BuyerId,
    reference: Option<&MerchantReference>,
    status: S,
) -> bool {
    filter.product.as_ref().is_none_or(|wanted| wanted == product)
        && filter.buyer.as_ref().is_none_or(|wanted| wanted == buyer)
        && filter.group.as_deref().is_none_or(|wanted| wanted == product.group())
        && filter.reference.as_ref().is_none_or(|wanted| Some(wanted) == reference)
        && filter.status.is_none_or(|wanted| wanted == status)
}

fn first_page<T>(mut items: Vec<T>, limit: usize) -> ListPage<T> {
    let has_more = items.len() > limit;
    items.truncate(limit);
    ListPage { items, has_more }
}
