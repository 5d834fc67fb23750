//! Plans the stock adjustment that gives an existing product the count in its row.

use api_model::{ProductJson, StockJson};
use engine::limits;
use serde_json::{Value, json};

use crate::parsed_product::{ParsedProduct, check_range};
use crate::product::FieldChange;
use crate::report::FieldError;
use crate::{ParseOptions, message};

const REASON: &str = "catalog import";
const SHORTFALL: &str = "fewer units exist than are held or sold, so none stay on sale and the rest is a shortfall; \
    add stock, or cancel holds or orders";
const SHORTFALL_WITH_LANES: &str = "fewer units exist than are held or sold, so none stay on sale, but a product with \
    lanes sells its held units again when they return; pause it";

/// Returns the body of the request, or `None` if the stock stays unchanged. Appends its effect to `changes`.
pub(crate) fn plan(
    parsed: &mut ParsedProduct,
    product: &ProductJson,
    options: &ParseOptions,
    changes: &mut Vec<FieldChange>,
) -> Result<Option<Value>, FieldError> {
    let stock = &product.current_stock;
    let Some(units) = parsed.stock.filter(|_| options.stock_meaning.is_some()) else {
        if parsed.stock.is_some() {
            parsed.warnings.push(message::STOCK_MEANING.after("existing stock is left unchanged"));
        } else if options.default_stock.is_some() || options.stock_meaning.is_some() {
            parsed
                .warnings
                .push("existing stock is left unchanged because the file gives no quantity".into());
        }
        return Ok(None);
    };

    let is_on_hand = options.counts_on_hand();
    // No later sale makes a count of nothing too high, and skipping its row would leave the old stock on sale.
    let is_empty = is_on_hand && units == 0 && stock.available > 0 && !options.deducts_sales;
    let expected_sold = parsed.expected_sold.filter(|_| !is_empty).unwrap_or(stock.sold);
    let is_outdated = expected_sold != stock.sold && !options.deducts_sales;
    let counted_sales = if options.deducts_sales { expected_sold.min(stock.sold) } else { expected_sold };
    let mut count = if is_on_hand { units + counted_sales } else { units };
    let committed = stock.held + stock.sold;
    if is_on_hand && count < committed {
        if product.lanes > 1 {
            parsed.warnings.push(SHORTFALL_WITH_LANES.into());
            count = committed;
        } else {
            parsed.warnings.push(SHORTFALL.into());
        }
    }

    let current_count = stock.total.saturating_sub(stock.shortfall);
    if count == current_count {
        // The stock already matches, so units sold since the file was written cause only a warning. This
        // lets an interrupted import be run again during a sale.
        if is_outdated {
            parsed.warnings.push("expected_sold is outdated, but the stock needs no change".into());
        }
        return Ok(None);
    }
    if is_outdated {
        let cause = format!("{} units are sold by now", stock.sold);
        let message = match is_on_hand {
            true => message::OUTDATED_COUNT.after(cause),
            false => format!("{cause}; count the stock again").into(),
        };
        return Err(("expected_sold", message));
    }

    let total = if is_on_hand { count.max(committed) } else { count };
    check_total(total, stock)?;
    for (field, from, to) in [("total", stock.total, total), ("shortfall", stock.shortfall, total - count)] {
        if from != to {
            changes.push(FieldChange { field: field.to_owned(), from: from.into(), to: to.into() });
        }
    }

    if total - count < stock.shortfall {
        parsed.warnings.push("this count lowers the shortfall; check that the missing units exist".into());
    }
    if !is_on_hand {
        return Ok(Some(total_body(total, parsed.expected_sold)));
    }
    if count > current_count && stock.sold > 0 && parsed.expected_sold.is_none() {
        let cause =
            "the stock rises, so sold units go on sale again if the count includes any that had not shipped";
        parsed.warnings.push(message::SOLD_AGAIN.after(cause));
    }
    if product.lanes > 1 {
        // The server refuses both options for lanes, so the plan applies them to the stock that it has read.
        return Ok(Some(on_hand_body(total - stock.sold, stock.sold)));
    }

    // Servers up to 0.4.0 refuse these fields, even if they are false.
    let mut body = on_hand_body(units, expected_sold);
    if count < committed {
        body["allow_shortfall"] = true.into();
    }
    if options.deducts_sales {
        body["deduct_sales"] = true.into();
    }
    Ok(Some(body))
}

fn check_total(total: u64, &StockJson { held, sold, .. }: &StockJson) -> Result<(), FieldError> {
    check_range(total, held + sold..=limits::STOCK_MAX).map(drop).map_err(|error| {
        ("stock", format!("with {held} held and {sold} sold, the total ({total}) {error}").into())
    })
}

fn total_body(total: u64, expected_sold: Option<u64>) -> Value {
    let mut body = json!({"total": total, "reason": REASON});
    if let Some(sold) = expected_sold {
        body["expected_sold"] = sold.into();
    }
    body
}

fn on_hand_body(units: u64, expected_sold: u64) -> Value {
    json!({"on_hand": units, "reason": REASON, "expected_sold": expected_sold})
}
