//! Converts the body of a refund, and of its preview.

use api_model::request::{RefundBody, Valid};
use engine::command::{Refund, RefundLines, RestockOptions};
use engine::{OmittedIfDefault, OrderId};

use crate::backend_api::ids;
use crate::http::problem::Problem;

pub(super) fn to_refund(body: Valid<RefundBody>, order: OrderId) -> Result<Refund, Problem> {
    let lines = body.lines.as_deref().unwrap_or_default();
    let exact_units = Vec::from_iter(lines.iter().filter_map(|line| line.restock_quantity));
    let missing = lines.iter().position(|line| line.restock_quantity.is_none());
    if let Some(index) = missing.filter(|_| !exact_units.is_empty()) {
        return Err(Problem::invalid_field(
            &format!("lines[{index}].restock_quantity"),
            "an integer, because another line has one; use 0 to put no units back on sale",
        ));
    }

    let restocks_any = exact_units.iter().any(|&units| units > 0);
    if !exact_units.is_empty() && body.restock == Some(!restocks_any) {
        return Err(Problem::invalid_request(
            "`restock` contradicts the lines' `restock_quantity`; leave it out",
        ));
    }

    if body.amount.is_some() && body.expected_amount.is_some() {
        return Err(Problem::invalid_request("provide at most one of `amount` and `expected_amount`"));
    }

    let is_amount_expected = body.expected_amount.is_some();
    let lines = body.lines.map(|lines| {
        let units = lines.into_iter().map(|line| (line.product_id, line.quantity)).collect();
        Box::new(RefundLines { units, amount_step: 1 })
    });
    Ok(Refund {
        id: ids::new_refund_id(order.shard()),
        order,
        lines: OmittedIfDefault(lines),
        amount: body.amount.or(body.expected_amount),
        extension: RestockOptions { exact_units, ignores_write_offs: false, is_amount_expected },
        restock: body.restock.unwrap_or(restocks_any),
    })
}
