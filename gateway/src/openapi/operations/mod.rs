//! Descriptions of all routes, in the order of `docs/api.md`.

mod events;
mod operators;
mod orders;
mod pages;
mod payments;
mod products;
mod reservations;

use super::operation::Operation;

/// An OpenAPI tag and its operations.
pub(super) struct Group {
    pub(super) name: &'static str,
    pub(super) says: &'static str,
    pub(super) operations: Vec<Operation>,
}

pub(super) fn described() -> Vec<Group> {
    vec![
        Group {
            name: "Products",
            says: "Products are the items that you sell. Each has a price, a stock level and an optional sale \
                 window.",
            operations: products::described(),
        },
        Group {
            name: "Reservations",
            says: "A reservation holds units for a buyer for a limited time. Its status moves from `held` \
                 through `paying` to `paid`, or ends as `expired` or `cancelled`.",
            operations: reservations::described(),
        },
        Group {
            name: "Payments",
            says: "If a product's `payment` is `provider`, the payment provider collects the payment. If it \
                 is `external`, you collect the payment and report the result.",
            operations: payments::described(),
        },
        Group {
            name: "Orders",
            says: "An order records a completed purchase. You can refund it fully or in part.",
            operations: orders::described(),
        },
        Group {
            name: "Events",
            says: "Events record changes to products, stock, reservations, orders and refunds. Use them to \
                 keep your own systems in sync.",
            operations: events::described(),
        },
        Group {
            name: "Operation",
            says: "Monitor and administer the cluster.",
            operations: operators::described(),
        },
        Group { name: "Pages", says: "Health checks and documentation.", operations: pages::described() },
    ]
}
