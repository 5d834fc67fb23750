//! Reservation and order lists, served from the recorded events.

use engine::view::{OrderStatus, OrderView, ReservationStatus, ReservationView};
use engine::{OrderId, ReservationId};
use gateway::port::{Filter, Lists, ListsUnavailable, Page};

use super::FakeBackend;

impl Lists for FakeBackend {
    async fn reservations(
        &self,
        filter: Filter<ReservationStatus>,
        after: Option<ReservationId>,
        limit: usize,
    ) -> Result<Page<ReservationView>, ListsUnavailable> {
        self.check_available()?;
        let views = self.views.lock().expect("lock is not poisoned");
        let matching = views.reservations.values().rev().filter(|view| {
            after.is_none_or(|after| view.id < after)
                && filter.product.as_ref().is_none_or(|product| view.product == *product)
                && filter.buyer.as_ref().is_none_or(|buyer| view.buyer == *buyer)
                && filter.group.as_deref().is_none_or(|group| view.product.group() == group)
                && (filter.reference.is_none() || filter.reference == view.reference)
                && filter.status.is_none_or(|status| view.status == status)
        });
        Ok(page(matching.cloned().collect(), limit))
    }

    async fn orders(
        &self,
        filter: Filter<OrderStatus>,
        after: Option<OrderId>,
        limit: usize,
    ) -> Result<Page<OrderView>, ListsUnavailable> {
        self.check_available()?;
        let views = self.views.lock().expect("lock is not poisoned");
        let matching = views.orders.values().rev().filter(|view| {
            after.is_none_or(|after| view.id < after)
                && filter.product.as_ref().is_none_or(|product| view.product == *product)
                && filter.buyer.as_ref().is_none_or(|buyer| view.buyer == *buyer)
                && filter.group.as_deref().is_none_or(|group| view.product.group() == group)
                && (filter.reference.is_none() || filter.reference == view.reference)
                && filter.status.is_none_or(|status| view.status == status)
        });
        Ok(page(matching.cloned().collect(), limit))
    }
}

impl FakeBackend {
    fn check_available(&self) -> Result<(), ListsUnavailable> {
        match *self.lists_fail.lock().expect("lock is not poisoned") {
            true => Err(ListsUnavailable { reason: "injected list failure".to_owned() }),
            false => Ok(()),
        }
    }
}

fn page<T>(mut items: Vec<T>, limit: usize) -> Page<T> {
    let has_more = items.len() > limit;
    items.truncate(limit);
    Page { items, has_more }
}
