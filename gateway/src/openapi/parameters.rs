//! Path, query and header parameters.

use utoipa::openapi::path::{Parameter, ParameterBuilder, ParameterIn};
use utoipa::openapi::schema::{ObjectBuilder, Type};
use utoipa::openapi::{Object, Required};

use super::text;

fn parameter(place: ParameterIn, name: &str, schema: Object, says: &str) -> Parameter {
    let parameter = ParameterBuilder::new().name(name).schema(Some(schema)).description(Some(says));
    parameter.parameter_in(place).required(Required::False).build()
}

fn required(parameter: Parameter) -> Parameter {
    ParameterBuilder::from(parameter).required(Required::True).build()
}

/// Returns an optional query parameter.
pub(super) fn query(name: &str, schema: Object, says: &str) -> Parameter {
    parameter(ParameterIn::Query, name, schema, says)
}

/// Returns an optional header.
pub(super) fn header(name: &str, schema: Object, says: &str) -> Parameter {
    parameter(ParameterIn::Header, name, schema, says)
}

pub(super) const BUYER_ID: &str = "Buyer-Id";

pub(super) fn buyer(is_required: bool) -> Parameter {
    let header = header(BUYER_ID, text::buyer_id(), "The ID of the buyer that the request is made for.");
    if is_required { required(header) } else { header }
}

pub(super) fn key(is_required: bool) -> Parameter {
    let says = "A unique key that makes the request safe to retry. Use a new key for each operation and the same \
         key for its retries.";
    let header = header("Idempotency-Key", text::key(), says);
    if is_required { required(header) } else { header }
}

pub(super) fn needed(name: &str, schema: Object, says: &str) -> Parameter {
    required(header(name, schema, says))
}

/// Returns the pagination parameters.
pub(super) fn list(cursor: Object) -> [Parameter; 2] {
    let limit = ObjectBuilder::new().schema_type(Type::Integer).minimum(Some(1)).maximum(Some(100));
    let limit = limit.default(Some(20.into())).build();
    [
        query("limit", limit, "The maximum number of objects to return."),
        query("after", cursor, "A pagination cursor. Pass the `next_cursor` value from the previous page."),
    ]
}

pub(super) fn group() -> Parameter {
    query("group", text::group(), "Only return results for products in this group.")
}

pub(super) fn reference() -> Parameter {
    query("reference", text::external_id(), "Only return objects with this exact reference.")
}

pub(super) fn consistent() -> Parameter {
    let says = "Include every change acknowledged before this request. Requires the `viewer` role.";
    query("consistent", Object::with_type(Type::Boolean), says)
}

/// Returns the path parameter of `path`, chosen by the segment that precedes it.
pub(super) fn in_path(path: &str) -> Option<Parameter> {
    let (before, rest) = path.split_once("/{")?;
    let name = rest.split('}').next()?;
    let (schema, says) = match before.rsplit('/').next()? {
        "products" => (text::product_id(), "The ID of the product."),
        "groups" => (text::group(), "The product group: the part of a product ID before the first dot."),
        "reservations" => (text::id(), "The ID of the reservation."),
        "orders" => (text::id(), "The ID of the order."),
        "refunds" => (text::id(), "The ID of the refund."),
        "nodes" => (text::number(1, u64::from(u32::MAX)), "The ID of the node."),
        "shards" => (text::number(0, u64::from(u16::MAX)), "The shard number."),
        _ => (text::code(), "The error code."),
    };
    Some(required(parameter(ParameterIn::Path, name, schema, says)))
}
