//! The parameters of routes: in paths, queries and headers.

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

/// A parameter of the query.
pub(super) fn query(name: &str, schema: Object, says: &str) -> Parameter {
    parameter(ParameterIn::Query, name, schema, says)
}

/// A header that may be left out.
pub(super) fn header(name: &str, schema: Object, says: &str) -> Parameter {
    parameter(ParameterIn::Header, name, schema, says)
}

/// The header that says who buys.
pub(super) const BUYER_ID: &str = "Buyer-Id";

/// That header.
pub(super) fn buyer(is_required: bool) -> Parameter {
    let header = header(BUYER_ID, text::buyer_id(), "Who buys.");
    if is_required { required(header) } else { header }
}

/// The header `Idempotency-Key`.
pub(super) fn key(is_required: bool) -> Parameter {
    let says = "New for each intention, and the same for each retry of it.";
    let header = header("Idempotency-Key", text::key(), says);
    if is_required { required(header) } else { header }
}

/// A header that has to be there.
pub(super) fn needed(name: &str, schema: Object, says: &str) -> Parameter {
    required(header(name, schema, says))
}

/// The parameters of a list.
pub(super) fn list(cursor: Object) -> [Parameter; 2] {
    let limit = ObjectBuilder::new().schema_type(Type::Integer).minimum(Some(1)).maximum(Some(100));
    let limit = limit.default(Some(20.into())).build();
    [
        query("limit", limit, "How many items a page has."),
        query("after", cursor, "The `next_cursor` of the page before."),
    ]
}

pub(super) fn group() -> Parameter {
    query("group", text::group(), "Only products of this group.")
}

pub(super) fn reference() -> Parameter {
    query("reference", text::external_id(), "Only items with exactly this reference.")
}

pub(super) fn consistent() -> Parameter {
    let says = "Include every change acknowledged before this request. Requires the `viewer` role.";
    query("consistent", Object::with_type(Type::Boolean), says)
}

/// The parameter in a path, by what stands before it.
pub(super) fn in_path(path: &str) -> Option<Parameter> {
    let (before, rest) = path.split_once("/{")?;
    let name = rest.split('}').next()?;
    let (schema, says) = match before.rsplit('/').next()? {
        "products" => (text::product_id(), "The product."),
        "groups" => (text::group(), "The part of a product id before the first dot."),
        "reservations" => (text::id(), "The reservation."),
        "orders" => (text::id(), "The order."),
        "refunds" => (text::id(), "The refund."),
        "nodes" => (text::number(1, u64::from(u32::MAX)), "The node."),
        "shards" => (text::number(0, u64::from(u16::MAX)), "The shard."),
        _ => (text::code(), "The code."),
    };
    Some(required(parameter(ParameterIn::Path, name, schema, says)))
}
