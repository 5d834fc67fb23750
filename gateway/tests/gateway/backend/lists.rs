//! Reservation and order lists, served from the recorded events.

use std::sync::MutexGuard;

use engine::view::{OrderStatus, OrderView, ReservationStatus, ReservationView};
use engine::{BuyerId, OrderId, ProductId, Reference, ReservationId};
use gateway::port::{Filter, Lists, ListsUnavailable, Page};

use super::{FakeBackend, State};

impl Lists for FakeBackend {
    async fn reservations(
        &self,
        filter: Filter<ReservationStatus>,
        after: Option<ReservationId>,
        limit: usize,
    ) -> Result<Page<ReservationView>, ListsUnavailable> {
        let state = self.list_state()?;
        let matching = state.reservations.values().rev().filter(|view| {
            after.is_none_or(|after| view.id < after)
                && matches(&filter, &view.product, &view.buyer, view.reference.as_ref(), view.status)
        });
        Ok(page(matching.cloned().collect(), limit))
    }

    async fn orders(
        &self,
        filter: Filter<OrderStatus>,
        after: Option<OrderId>,
        limit: usize,
    ) -> Result<Page<OrderView>, ListsUnavailable> {
        let state = self.list_state()?;
        let matching = state.orders.values().rev().filter(|view| {
            after.is_none_or(|after| view.id < after)
                && matches(&filter, &view.product, &view.buyer, view.reference.as_ref(), view.status)
        });
        Ok(page(matching.cloned().collect(), limit))
    }
}

impl FakeBackend {
    fn list_state(&self) -> Result<MutexGuard<'_, State>, ListsUnavailable> {
        let state = Some(self.state()).filter(|state| !state.should_fail_lists);
        state.ok_or_else(|| ListsUnavailable { reason: "injected list failure".to_owned() })
    }
}

fn matches<S: Copy + PartialEq>(
    filter: &Filter<S>,
    product: &ProductId,
    buyer: &BuyerId,
    reference: Option<&Reference>,
    status: S,
) -> bool {
    filter.product.as_ref().is_none_or(|wanted| wanted == product)
        && filter.buyer.as_ref().is_none_or(|wanted| wanted == buyer)
        && filter.group.as_deref().is_none_or(|wanted| wanted == product.group())
        && filter.reference.as_ref().is_none_or(|wanted| Some(wanted) == reference)
        && filter.status.is_none_or(|wanted| wanted == status)
}

fn page<T>(mut items: Vec<T>, limit: usize) -> Page<T> {
    let has_more = items.len() > limit;
    items.truncate(limit);
    Page { items, has_more }
}
