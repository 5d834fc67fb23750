//! The JSON representations of orders and of their refunds, returns and disputes.

use std::collections::BTreeMap;
use std::fmt;

use engine::cart::Line;
use engine::exchange::Exchange;
use engine::marks::{Clearance, DoNotShipReason};
use engine::sale::{Tax, percent};
use engine::view::{CaptureStatus, Dispute, OrderStatus, OrderView, RefundStatus, RefundView, ReturnView};
use engine::{ExtraChargeKind, ExtraChargeLine};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa::openapi::{Array, ArrayBuilder};

use crate::{Word, metadata_map, schemas, time_text};

/// A completed purchase.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
#[schema(as = Order)]
pub struct OrderJson {
    #[schema(schema_with = schemas::uuid)]
    pub id: String,
    #[schema(schema_with = schemas::uuid)]
    pub reservation_id: String,
    /// The product of the first line. `quantity`, `sku` and `returned_quantity` describe that line too.
    pub product_id: String,
    pub buyer_id: String,
    pub quantity: u32,
    /// The total including `charges`, in the smallest currency unit.
    pub amount: u64,
    #[schema(schema_with = schemas::currency)]
    pub currency: String,
    pub reference: Option<String>,
    /// The ID of the payment at the payment provider, or your reference for an external payment.
    pub payment_id: Option<String>,
    #[schema(schema_with = schemas::enum_of::<OrderStatus>)]
    pub status: Word<OrderStatus>,
    /// The capture status of the payment.
    #[schema(schema_with = schemas::enum_of::<CaptureStatus>)]
    pub capture: Word<CaptureStatus>,
    pub refunded_amount: u64,
    #[schema(schema_with = schemas::time)]
    pub created_at: String,
    /// The SKU that the product was sold under.
    pub sku: Option<String>,
    #[serde(default)]
    #[schema(schema_with = schemas::metadata, required)]
    pub metadata: BTreeMap<String, String>,
    /// Amounts added to the price of the units, copied from the reservation.
    pub charges: Option<Vec<ChargeJson>>,
    /// The units that are back on sale after returns, a refund with `restock` or a failed capture.
    #[schema(value_type = u32)]
    pub returned_quantity: Option<u32>,
    /// The amount that the payment provider collected, which is less than `amount` after a partial capture.
    /// Null unless `capture` is `captured`.
    pub captured_amount: Option<u64>,
    pub dispute: Option<DisputeJson>,
    /// Present if the buyer has asked to withdraw from the order.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(schema_with = schemas::time)]
    pub withdrawal_requested_at: Option<String>,
    /// Present if the order's sale was cancelled. Do not deliver the order.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub sale_cancelled: bool,
    /// The products to deliver. Only an order from a cart has several.
    #[serde(default)]
    #[schema(required)]
    pub lines: Vec<OrderLineJson>,
    /// The short number that the buyer sees: the last eight digits of `id`. It is not unique.
    #[schema(value_type = String)]
    pub number: Option<String>,
    /// The metadata's `name`, or else its `first_name` and `last_name`.
    pub buyer_name: Option<String>,
    /// The tax within `amount`. Present if the group's prices include tax, or if the shop stated it.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub included_tax_amount: Option<u64>,
    /// The percentage from the group's `tax_rates`. Present if it was applied.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub tax_rate: Option<f64>,
    /// The set of the access code that the order used. Buyers do not see it.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub code_set: Option<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(schema_with = do_not_ship_schema)]
    pub do_not_ship: Vec<Word<DoNotShipReason>>,
    /// When the last reason in `do_not_ship` ended. Buyers do not see it.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(schema_with = schemas::time)]
    pub cleared_at: Option<String>,
    /// Present with `cleared_at` if the order had been free to ship before, so it may have left already.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub possibly_shipped: bool,
    /// The country whose rate applied when the order was made. A correction of the address does not change it.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub tax_country: Option<String>,
    /// Oldest first. `lines` has the result.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub exchanges: Vec<ExchangeJson>,
}

/// Units of an order that were replaced by those of another product.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
#[schema(as = Exchange)]
pub struct ExchangeJson {
    pub from_product_id: String,
    pub to_product_id: String,
    pub quantity: u32,
    /// The old units that are back on sale. The others count as sold until a return names them.
    pub returned_quantity: u32,
    #[schema(schema_with = schemas::time)]
    pub created_at: String,
}

impl From<&Exchange> for ExchangeJson {
    fn from(exchange: &Exchange) -> ExchangeJson {
        ExchangeJson {
            from_product_id: exchange.from.to_string(),
            to_product_id: exchange.to.to_string(),
            quantity: exchange.quantity,
            returned_quantity: exchange.returned_units,
            created_at: time_text(exchange.created_at),
        }
    }
}

impl fmt::Display for ExchangeJson {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} x {} for {}", self.quantity, self.from_product_id, self.to_product_id)
    }
}

fn do_not_ship_schema() -> Array {
    let description = "Present while the order's money may not stay with the shop. Do not ship the order, also for a \
                       reason that you do not know. Buyers do not see `in_review` and `fraud_warning`.";
    ArrayBuilder::new().items(schemas::enum_of::<DoNotShipReason>()).description(Some(description)).build()
}

impl OrderJson {
    /// Returns `do_not_ship` as one cell of a table, which is empty if nothing stops the order.
    pub fn do_not_ship_text(&self) -> String {
        Vec::from_iter(self.do_not_ship.iter().map(|reason| &**reason)).join(", ")
    }

    /// Returns the units to ship of the line at `index`. PostgreSQL's view `packing_list` has the same rule.
    pub fn quantity_to_ship(&self, index: usize) -> u32 {
        if self.do_not_ship.is_empty() { self.due_quantity(index) } else { 0 }
    }

    /// Returns whether the order would have units to ship without its `do_not_ship`.
    pub fn is_held_back(&self) -> bool {
        !self.do_not_ship.is_empty() && (0..self.lines.len()).any(|index| self.due_quantity(index) > 0)
    }

    fn due_quantity(&self, index: usize) -> u32 {
        let Some(line) = self.lines.get(index) else { return 0 };
        let removed = line.returned_quantity.max(line.refunded_quantity);
        let is_void = self.sale_cancelled
            || matches!(self.status.known(), Some(OrderStatus::Refunded | OrderStatus::Cancelled));
        if is_void { 0 } else { line.quantity.saturating_sub(removed) }
    }

    fn with_quantities_to_ship(mut self) -> OrderJson {
        for index in 0..self.lines.len() {
            self.lines[index].quantity_to_ship = self.quantity_to_ship(index);
        }
        self
    }

    /// Removes what only the shop may see. Any trace of a review or a warning would tell a fraudster which cards were
    /// noticed.
    pub fn for_buyer(mut self) -> OrderJson {
        self.do_not_ship.retain(|reason| {
            *reason != DoNotShipReason::InReview && *reason != DoNotShipReason::FraudWarning
        });
        OrderJson { code_set: None, cleared_at: None, possibly_shipped: false, ..self }
            .with_quantities_to_ship()
    }
}

/// The units of one product in an order.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
#[schema(as = OrderLine)]
pub struct OrderLineJson {
    pub product_id: String,
    /// The product's name when it was bought. Events lack it.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub name: Option<String>,
    #[schema(required)]
    pub sku: Option<String>,
    pub quantity: u32,
    /// The price of one unit when it was reserved, in the smallest currency unit.
    pub unit_amount: u64,
    /// The units that are back on sale.
    pub returned_quantity: u32,
    /// The units in the `lines` of refunds that have not failed. Do not ship them.
    #[serde(default)]
    #[schema(required)]
    pub refunded_quantity: u32,
    /// The price of all units, with their share of the discounts and of the added tax.
    #[serde(default)]
    #[schema(required)]
    pub total_amount: u64,
    /// The units that are neither returned nor refunded, or 0 if the order or its sale is void or the order has
    /// `do_not_ship`.
    #[serde(default)]
    #[schema(required)]
    pub quantity_to_ship: u32,
}

impl OrderLineJson {
    /// Leaves `quantity_to_ship` at 0, because it depends on the whole order.
    fn all_of(order: &OrderView) -> Vec<OrderLineJson> {
        let to_json = |(index, (line, total_amount))| {
            let Line { product, sku, quantity, unit_amount, returned_units } = line;
            OrderLineJson {
                product_id: product.to_string(),
                name: None,
                sku: sku.map(|sku| sku.to_string()),
                quantity,
                unit_amount,
                returned_quantity: returned_units,
                refunded_quantity: order.refunded_units_of(index),
                total_amount,
                quantity_to_ship: 0,
            }
        };
        order.lines().into_iter().zip(order.line_amounts()).enumerate().map(to_json).collect()
    }
}

impl From<&OrderView> for OrderJson {
    fn from(order: &OrderView) -> OrderJson {
        let &OrderView {
            id,
            reservation,
            ref sku,
            ref product,
            more_lines: _,
            ref buyer,
            ref charges,
            quantity,
            returned_units,
            price,
            ref metadata,
            ref reference,
            tax,
            ref payment,
            withdrawal_requested_at,
            status,
            uncaptured_amount,
            capture,
            ref dispute,
            refunded_amount,
            is_sale_cancelled,
            ref code_set,
            created_at,
            refunded_units: _,
            extension: _,
        } = order;

        OrderJson {
            id: id.to_string(),
            reservation_id: reservation.to_string(),
            product_id: product.to_string(),
            buyer_id: buyer.to_string(),
            quantity,
            amount: price.amount,
            currency: price.currency.to_string(),
            reference: reference.as_deref().map(String::from),
            payment_id: payment.as_deref().map(String::from),
            status: status.into(),
            capture: capture.into(),
            refunded_amount,
            created_at: time_text(created_at),
            sku: sku.as_deref().map(String::from),
            metadata: metadata_map(metadata),
            charges: charges.as_deref().map(|lines| ChargeJson::from_lines(lines, *tax)),
            returned_quantity: Some(*returned_units),
            captured_amount: (capture == CaptureStatus::Captured)
                .then(|| price.amount.saturating_sub(*uncaptured_amount)),
            dispute: dispute.as_deref().map(|dispute| DisputeJson::new(dispute, order)),
            withdrawal_requested_at: withdrawal_requested_at.map(time_text),
            sale_cancelled: *is_sale_cancelled,
            lines: OrderLineJson::all_of(order),
            number: Some(id.number()),
            buyer_name: metadata.buyer_name(),
            code_set: code_set.as_deref().map(String::from),
            included_tax_amount: tax.and_then(|tax| tax.included()),
            tax_rate: tax.and_then(|tax| tax.percent()),
            do_not_ship: order.do_not_ship().into_iter().map(Word::from).collect(),
            cleared_at: order.extension.clearance.time().map(time_text),
            possibly_shipped: matches!(order.extension.clearance, Clearance::Repeated(_)),
            tax_country: tax.and_then(|tax| tax.extension.country.code().map(String::from)),
            exchanges: order.extension.exchanges.iter().map(ExchangeJson::from).collect(),
        }
        .with_quantities_to_ship()
    }
}

/// A full or partial refund of an order.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
#[schema(as = Refund)]
pub struct RefundJson {
    #[schema(schema_with = schemas::uuid)]
    pub id: String,
    #[schema(schema_with = schemas::uuid)]
    pub order_id: String,
    pub amount: u64,
    #[schema(schema_with = schemas::currency)]
    pub currency: String,
    /// Whether the refund returns units to stock: those of `lines`, or else all of the order.
    pub restock: bool,
    #[schema(schema_with = schemas::enum_of::<RefundStatus>)]
    pub status: Word<RefundStatus>,
    pub failure_reason: Option<String>,
    #[schema(schema_with = schemas::time)]
    pub created_at: String,
    #[serde(default)]
    #[schema(schema_with = schemas::refund_source, required)]
    pub source: String,
    /// The refunded units. Empty for a refund of only an amount.
    #[serde(default)]
    #[schema(required)]
    pub lines: Vec<RefundLineJson>,
    /// Whether the refund is `pending` after a request that the provider has neither completed nor refused. It is not
    /// sent again, and waits until the provider lists it or an operator abandons it.
    #[serde(default)]
    #[schema(required)]
    pub outcome_unknown: bool,
}

/// The units of one product in a refund.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
#[schema(as = RefundLine)]
pub struct RefundLineJson {
    pub product_id: String,
    pub quantity: u32,
    /// Present if the request said how many of these units go back on sale.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub restock_quantity: Option<u32>,
}

impl From<&RefundView> for RefundJson {
    fn from(refund: &RefundView) -> RefundJson {
        RefundJson {
            id: refund.id.to_string(),
            order_id: refund.order.to_string(),
            amount: refund.price.amount,
            currency: refund.price.currency.to_string(),
            restock: refund.restock,
            status: refund.status.into(),
            outcome_unknown: refund.extension.is_outcome_unknown,
            failure_reason: refund.error.as_deref().map(String::from),
            created_at: time_text(refund.created_at),
            source: if *refund.is_made_at_provider { "provider" } else { "api" }.to_string(),
            lines: refund
                .lines
                .iter()
                .map(|(id, quantity)| RefundLineJson {
                    product_id: id.to_string(),
                    quantity: *quantity,
                    restock_quantity: refund.extension.exact_units_of(&refund.lines, id),
                })
                .collect(),
        }
    }
}

/// Units of an order that were put back on sale.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
#[schema(as = Return)]
pub struct ReturnJson {
    #[schema(schema_with = schemas::uuid)]
    pub id: String,
    #[schema(schema_with = schemas::uuid)]
    pub order_id: String,
    pub product_id: String,
    /// The units that this return put back on sale.
    pub quantity: u32,
    /// The further returned units, which are taken to be those that a refund restocks. If they are others, return
    /// them again with `restock_all`.
    #[serde(default)]
    #[schema(required)]
    pub already_restocked_quantity: u32,
    /// The order's units of the product that are back on sale after this return, including exchanged ones.
    pub returned_quantity: u32,
    #[schema(schema_with = schemas::time)]
    pub created_at: String,
}

impl From<&ReturnView> for ReturnJson {
    fn from(unit_return: &ReturnView) -> ReturnJson {
        let ReturnView { order, .. } = unit_return;
        let line = order.lines().into_iter().find(|line| line.product == *unit_return.product());
        let exchanges =
            order.extension.exchanges.iter().filter(|exchange| exchange.from == *unit_return.product());
        let exchanged_units: u32 = exchanges.map(|exchange| exchange.returned_units).sum();
        ReturnJson {
            id: unit_return.id.to_string(),
            order_id: unit_return.order.id.to_string(),
            product_id: unit_return.product().to_string(),
            quantity: unit_return.quantity,
            already_restocked_quantity: unit_return.extension.matched_units,
            returned_quantity: line.map_or(0, |line| line.returned_units) + exchanged_units,
            created_at: time_text(unit_return.created_at),
        }
    }
}

/// A buyer's claim, through their bank, against the payment of an order.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
#[schema(as = Dispute)]
pub struct DisputeJson {
    /// The payment provider's ID for the dispute.
    pub id: String,
    #[schema(schema_with = schemas::uuid)]
    pub order_id: String,
    /// The provider's status, such as `needs_response`, `won` or `lost`.
    pub status: String,
    /// Whether the outcome is still undecided.
    pub open: bool,
    /// The provider's reason, such as `fraudulent`.
    pub reason: String,
    /// The disputed amount, in the smallest currency unit.
    pub amount: u64,
    #[schema(schema_with = schemas::currency)]
    pub currency: String,
    #[schema(schema_with = schemas::time_or_null)]
    pub evidence_due_by: Option<String>,
    #[schema(schema_with = schemas::time)]
    pub created_at: String,
}

impl DisputeJson {
    pub fn new(dispute: &Dispute, order: &OrderView) -> DisputeJson {
        DisputeJson {
            id: dispute.id.to_string(),
            order_id: order.id.to_string(),
            status: dispute.status.to_string(),
            open: dispute.is_open(),
            reason: dispute.reason.to_string(),
            amount: dispute.amount,
            currency: order.price.currency.to_string(),
            evidence_due_by: dispute.evidence_due_by.map(time_text),
            created_at: time_text(dispute.created_at),
        }
    }
}

/// An amount added to the price of the units, such as shipping.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
#[schema(as = Charge)]
pub struct ChargeJson {
    #[serde(rename = "type")]
    #[schema(schema_with = schemas::enum_of::<ExtraChargeKind>)]
    pub kind: Word<ExtraChargeKind>,
    /// The amount in the smallest currency unit. Negative for a discount.
    pub amount: i64,
    /// The percentage of a tax that the group's `tax_rates` determined.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub rate: Option<f64>,
    /// With `rate`: the tax that the prices and shipping already contain. It is not added to the total.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub included_amount: Option<u64>,
}

impl ChargeJson {
    pub fn from_lines(charges: &[ExtraChargeLine], tax: Option<Tax>) -> Vec<ChargeJson> {
        let to_json = |&ExtraChargeLine { kind, amount }| {
            let tax = tax.filter(|tax| tax.is_from_rates() && kind == ExtraChargeKind::Tax);
            let (rate, included_amount) = tax.map(|tax| (percent(tax.rate), tax.included_amount)).unzip();
            ChargeJson { kind: kind.into(), amount, rate, included_amount }
        };
        charges.iter().map(to_json).collect()
    }
}
