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
pub(super) struct TagGroup {
    pub(super) name: &'static str,
    pub(super) description: &'static str,
    pub(super) operations: Vec<Operation>,
}

pub(super) fn tag_groups() -> Vec<TagGroup> {
    vec![
        TagGroup {
            name: "Products",
            description: "Products are the items that you sell. Each has a price, a stock level and an optional sale \
                 window.",
            operations: products::operations(),
        },
        TagGroup {
            name: "Reservations",
            description: "A reservation holds units for a buyer for a limited time. Its status moves from `held` \
                 through `paying` to `paid`, or ends as `expired` or `cancelled`.",
            operations: reservations::operations(),
        },
        TagGroup {
            name: "Payments",
            description: "If a product's `payment` is `provider`, the payment provider collects the payment. If it \
                 is `external`, you collect the payment and report the result.",
            operations: payments::operations(),
        },
        TagGroup {
            name: "Orders",
            description: "An order records a completed purchase. You can refund it fully or in part.",
            operations: orders::operations(),
        },
        TagGroup {
            name: "Events",
            description: "Events record changes to products, stock, reservations, orders and refunds. Use them to \
                 keep your own systems in sync.",
            operations: events::operations(),
        },
        TagGroup {
            name: "Operation",
            description: "Monitor and administer the cluster.",
            operations: operators::operations(),
        },
        TagGroup {
            name: "Pages",
            description: "Health checks and documentation.",
            operations: pages::operations(),
        },
    ]
}
