//! Maps products, reservations, orders and refunds to PostgreSQL columns. Column names and status values
//! match the HTTP API.

use api_model::{ApiEnum, ChargeJson, ExchangeJson, OrderJson, RefundJson};
use engine::cart::Line;
use engine::sale::Tax;
use engine::view::{CaptureStatus, OrderView, ProductView, RefundView, ReservationView};
use engine::{ExtraChargeLine, Metadata, ProductDetails, ProductStatus, SaleTerms, UnixMillis};
use serde_json::{Value, json};

use self::Column::{Cast, Number, Text, Time};

/// A column's name, and the function that returns its value. `None` is NULL.
pub(super) enum Column<V> {
    Text(&'static str, fn(&V) -> Option<&str>),
    /// A value that is sent as text and cast to the SQL type named in the second field.
    Cast(&'static str, &'static str, fn(&V) -> Option<String>),
    Number(&'static str, fn(&V) -> Option<u64>),
    Time(&'static str, fn(&V) -> Option<UnixMillis>),
}

impl<V> Column<V> {
    pub(super) fn name(&self) -> &'static str {
        let (Text(name, _) | Cast(name, ..) | Number(name, _) | Time(name, _)) = self;
        name
    }
}

/// A record that is stored as one row. The row's primary key is the column `id`.
pub(super) trait TableRow: Sized + 'static {
    const TABLE_NAME: &str;
    const COLUMNS: &[Column<Self>];
}

// Each column reads its own field, so these patterns make the compiler ask whether a new field needs one.
const _: fn(&ProductView) = |view| {
    let ProductView {
        id: _,
        terms: _,
        details: _,
        revision: _,
        lane: _,
        status: _,
        quota_room: _,
        stock: _,
        own_terms: _,
        created_at: _,
    } = view;
};
const _: fn(&SaleTerms) = |view| {
    let SaleTerms {
        name: _,
        price: _,
        stock: _,
        max_per_buyer: _,
        max_per_buyer_in_group: _,
        hold_duration: _,
        opens_at: _,
        closes_at: _,
        payment_mode: _,
        lane_count: _,
    } = view;
};
const _: fn(&ProductDetails) = |view| {
    let ProductDetails {
        sku: _,
        description: _,
        article: _,
        image_url: _,
        metadata: _,
        requires_code: _,
        buyer_can_edit: _,
        require_charges: _,
        has_waitlist: _,
        offer_duration: _,
        total_min: _,
        extension: engine::ProductDetailsExtension { is_draft: _, former_names: _ },
        position: _,
    } = view;
};
const _: fn(&ReservationView) = |view| {
    let ReservationView {
        id: _,
        product: _,
        more_lines: _,
        buyer: _,
        charges: _,
        quantity: _,
        tax: _,
        price: _,
        metadata: _,
        reference: _,
        status: _,
        created_at: _,
        expires_at: _,
        order: _,
        pay_by: _,
        payment: _,
    } = view;
};

impl TableRow for ProductView {
    const TABLE_NAME: &str = "products";
    const COLUMNS: &[Column<Self>] = &[
        Text("id", |product| Some(&product.id)),
        Text("group_id", |product| Some(product.id.group())),
        Text("name", |product| Some(&product.terms.name)),
        Text("sku", |product| product.details.sku.as_deref()),
        Text("description", |product| product.details.description.as_deref()),
        Text("image_url", |product| product.details.image_url.as_deref()),
        Number("price_amount", |product| Some(product.terms.price.amount)),
        Cast("currency", "text", |product| Some(product.terms.price.currency.to_string())),
        Number("total_stock", |product| Some(product.stock.counted_total())),
        Number("max_per_buyer", |product| Some(product.terms.max_per_buyer.into())),
        Number("max_per_buyer_in_group", |product| product.terms.max_per_buyer_in_group.map(u64::from)),
        Number("hold_seconds", |product| Some(product.terms.hold_duration.0 / 1_000)),
        Time("opens_at", |product| {
            Some(product.terms.opens_at).filter(|&time| time != UnixMillis::default())
        }),
        Time("closes_at", |product| product.terms.closes_at),
        Text("payment", |product| Some(product.terms.payment_mode.api_name())),
        Text("status", |product| {
            // Store `SoldOut` as `open`. Selling out and becoming available again emit no product event, so a
            // stored `sold_out` could be stale.
            let status =
                if product.status == ProductStatus::SoldOut { ProductStatus::Open } else { product.status };
            Some(status.api_name())
        }),
        Number("revision", |product| Some(product.revision)),
        Cast("metadata", "jsonb", |product| Some(metadata_json(&product.details.metadata))),
        Text("article", |product| product.details.article.as_deref()),
        Cast("requires_code", "boolean", |product| Some(product.details.requires_code.to_string())),
        Time("created_at", |product| Some(product.created_at)),
    ];
}

impl TableRow for ReservationView {
    const TABLE_NAME: &str = "reservations";
    const COLUMNS: &[Column<Self>] = &[
        Cast("id", "uuid", |hold| Some(hold.id.to_string())),
        Text("product_id", |hold| Some(&hold.product)),
        Text("buyer_id", |hold| Some(&hold.buyer)),
        Number("quantity", |hold| Some(hold.quantity.into())),
        Number("amount", |hold| Some(hold.price.amount)),
        Cast("currency", "text", |hold| Some(hold.price.currency.to_string())),
        Text("reference", |hold| hold.reference.as_deref()),
        Text("status", |hold| Some(hold.status.api_name())),
        Cast("order_id", "uuid", |hold| hold.order.map(|id| id.to_string())),
        Cast("metadata", "jsonb", |hold| Some(metadata_json(&hold.metadata))),
        Cast("charges", "jsonb", |hold| hold.charges.as_deref().map(|lines| charges_json(lines, *hold.tax))),
        Cast("lines", "jsonb", |hold| {
            Some(hold.lines().iter().map(held_line_json).collect::<Value>().to_string())
        }),
        Time("created_at", |hold| Some(hold.created_at)),
        Time("expires_at", |hold| Some(hold.expires_at)),
    ];
}

impl TableRow for OrderView {
    const TABLE_NAME: &str = "orders";
    const COLUMNS: &[Column<Self>] = &[
        Cast("id", "uuid", |order| Some(order.id.to_string())),
        Cast("reservation_id", "uuid", |order| Some(order.reservation.to_string())),
        Text("product_id", |order| Some(&order.product)),
        Text("sku", |order| order.sku.as_deref()),
        Text("buyer_id", |order| Some(&order.buyer)),
        Number("quantity", |order| Some(order.quantity.into())),
        Number("returned_quantity", |order| Some(order.returned_units.0.into())),
        Number("amount", |order| Some(order.price.amount)),
        Number("captured_amount", |order| {
            let is_captured = order.capture == CaptureStatus::Captured;
            is_captured.then(|| order.price.amount.saturating_sub(*order.uncaptured_amount))
        }),
        Number("refunded_amount", |order| Some(order.refunded_amount)),
        Cast("currency", "text", |order| Some(order.price.currency.to_string())),
        Text("reference", |order| order.reference.as_deref()),
        Text("payment_id", |order| order.payment.as_deref()),
        Text("status", |order| Some(order.status.api_name())),
        Text("capture", |order| Some(order.capture.api_name())),
        Text("dispute_id", |order| Some(&order.dispute.as_ref()?.id)),
        Text("dispute_status", |order| Some(&order.dispute.as_ref()?.status)),
        Text("dispute_reason", |order| Some(&order.dispute.as_ref()?.reason)),
        Number("dispute_amount", |order| Some(order.dispute.as_ref()?.amount)),
        Time("dispute_evidence_due_by", |order| order.dispute.as_ref()?.evidence_due_by),
        Cast("metadata", "jsonb", |order| Some(metadata_json(&order.metadata))),
        Cast("charges", "jsonb", |order| {
            order.charges.as_deref().map(|lines| charges_json(lines, *order.tax))
        }),
        Cast("lines", "jsonb", |order| Some(json!(OrderJson::from(order).lines).to_string())),
        Number("included_tax_amount", |order| order.tax.0?.included()),
        Cast("tax_rate", "numeric", |order| Some(order.tax.0?.percent()?.to_string())),
        Text("tax_country", |order| order.tax.as_ref()?.extension.country.code()),
        Cast("exchanges", "jsonb", |order| {
            let exchanges = Vec::from_iter(order.extension.exchanges.iter().map(ExchangeJson::from));
            (!exchanges.is_empty()).then(|| json!(exchanges).to_string())
        }),
        Text("code_set", |order| order.code_set.as_deref()),
        Cast("sale_cancelled", "boolean", |order| Some(order.is_sale_cancelled.to_string())),
        Cast("do_not_ship", "text", |order| {
            let reasons = Vec::from_iter(order.do_not_ship().into_iter().map(ApiEnum::api_name));
            (!reasons.is_empty()).then(|| reasons.join(", "))
        }),
        Time("created_at", |order| Some(order.created_at)),
    ];
}

impl TableRow for RefundView {
    const TABLE_NAME: &str = "refunds";
    const COLUMNS: &[Column<Self>] = &[
        Cast("id", "uuid", |refund| Some(refund.id.to_string())),
        Cast("order_id", "uuid", |refund| Some(refund.order.to_string())),
        Number("amount", |refund| Some(refund.price.amount)),
        Cast("currency", "text", |refund| Some(refund.price.currency.to_string())),
        Cast("restock", "boolean", |refund| Some(refund.restock.to_string())),
        Text("status", |refund| Some(refund.status.api_name())),
        Text("failure_reason", |refund| refund.error.as_deref()),
        Text("source", |refund| Some(if *refund.is_made_at_provider { "provider" } else { "api" })),
        Cast("lines", "jsonb", |refund| Some(json!(RefundJson::from(refund).lines).to_string())),
        Time("created_at", |refund| Some(refund.created_at)),
    ];
}

fn metadata_json(metadata: &Metadata) -> String {
    metadata.iter().collect::<Value>().to_string()
}

fn held_line_json(line: &Line) -> Value {
    json!({ "product_id": *line.product, "quantity": line.quantity, "unit_amount": line.unit_amount })
}

fn charges_json(charges: &[ExtraChargeLine], tax: Option<Tax>) -> String {
    json!(ChargeJson::from_lines(charges, tax)).to_string()
}

#[cfg(test)]
mod tests {
    use api_model::OrderJson;
    use utoipa::PartialSchema;

    use super::*;

    const NOT_IN_EXPORTS: [(&str, &str); 2] = [
        ("charges", "each kind has a column for its total"),
        ("dispute", "`dispute_status` is what a packer needs"),
    ];
    const NOT_IN_POSTGRES: [(&str, &str); 6] = [
        ("buyer_name", "it follows from `metadata`"),
        ("cleared_at", "it serves `--since`, whereas the view `packing_list` is always whole"),
        ("dispute", "its fields are the `dispute_` columns"),
        ("number", "it is the end of `id`"),
        ("possibly_shipped", "it goes with `cleared_at`"),
        (
            "withdrawal_requested_at",
            "a request changes nothing until its refund, and `/v1/withdrawals` lists it",
        ),
    ];

    #[test]
    fn each_order_field_is_in_exports_and_postgres_or_exempt() {
        let schema = json!(OrderJson::schema());
        let mut fields = Vec::from_iter(schema["properties"].as_object().expect("an object").keys());
        fields.sort();
        let not_exported = fields.iter().copied().filter(|field| export::parse_column(field).is_err());
        assert_eq!(Vec::from_iter(not_exported), NOT_IN_EXPORTS.map(|(field, _)| field));

        for Text(name, _) | Cast(name, ..) | Number(name, _) | Time(name, _) in OrderView::COLUMNS {
            fields.retain(|field| field != name);
        }
        assert_eq!(fields, NOT_IN_POSTGRES.map(|(field, _)| field));
    }
}
