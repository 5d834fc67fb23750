//! Idempotency scopes: the principal and route within which a key identifies one request.

use engine::{BuyerId, Command, IdempotencyScope};

use super::moves::Key;

/// Returns the scope of `key` for `command`, or `None` for a `Key::Own` on a command that has no route here.
pub(crate) fn scope(command: &Command, key: Key) -> Option<IdempotencyScope> {
    let (principal, route, key) = match key {
        Key::Own(key) => (principal(command), route(command)?, key),
        Key::Shared(key) => ("anybody".to_owned(), "POST /anything".to_owned(), key),
    };
    Some(IdempotencyScope { principal, route, key: format!("key-{key}") })
}

fn principal(command: &Command) -> String {
    let principal_of =
        |buyer: &Option<BuyerId>| buyer.as_ref().map_or("service".to_owned(), |buyer| buyer.to_string());
    match command {
        Command::Reserve(reserve) => reserve.buyer.to_string(),
        Command::Purchase(purchase) => purchase.reserve.buyer.to_string(),
        Command::Cancel(cancel) => principal_of(&cancel.buyer),
        Command::Checkout(checkout) => principal_of(&checkout.buyer),
        Command::Confirm(confirm) => principal_of(&confirm.buyer),
        Command::Release(release) => principal_of(&release.buyer),
        Command::Pay(pay) => principal_of(&pay.buyer),
        _ => "admin".to_owned(),
    }
}

fn route(command: &Command) -> Option<String> {
    let product = |id: &str, action: &str| format!("POST /v1/products/{id}/{action}");
    let reservation =
        |id: engine::ReservationId, action: &str| format!("POST /v1/reservations/{id}/{action}");
    let route = match command {
        Command::PutProduct(put) => format!("PUT /v1/products/{}", put.product),
        Command::PauseProduct(id) => product(id, "pause"),
        Command::ResumeProduct(id) => product(id, "resume"),
        Command::ArchiveProduct(id) => product(id, "archive"),
        Command::AdjustStock(adjust) => product(&adjust.product, "stock-adjustments"),
        Command::Reserve(reserve) => product(&reserve.product, "reservations"),
        Command::Purchase(purchase) => product(&purchase.reserve.product, "purchases"),
        Command::Cancel(cancel) => format!("DELETE /v1/reservations/{}", cancel.reservation),
        Command::Checkout(checkout) => reservation(checkout.reservation, "checkout"),
        Command::Confirm(confirm) => reservation(confirm.reservation, "confirm"),
        Command::Release(release) => reservation(release.reservation, "release"),
        Command::Pay(pay) => reservation(pay.reservation, "payment"),
        Command::Refund(refund) => format!("POST /v1/orders/{}/refunds", refund.order),
        // Internal commands have no route, and lane commands are not modelled. Catalog edits use shared keys
        // only.
        _ => return None,
    };
    Some(route)
}
