//! Plans the stock adjustment that gives an existing product the count in its row.

use api_model::request::StockAdjustmentBody;
use api_model::{ProductJson, StockJson};
use engine::limits;

use crate::options::ParseOptions;
use crate::plan::product::FieldChange;
use crate::report::FieldError;
use crate::rows::parsed_product::ParsedProduct;
use crate::values::field::check_range;
use crate::values::message::{self, Message};

const REASON: &str = "catalog import";
const SHORTFALL: &str = "fewer units exist than are held or sold, so none stay on sale and the rest is a shortfall; \
    add stock, or cancel holds or orders";
const SHORTFALL_WITH_LANES: &str = "fewer units exist than are held or sold, so none stay on sale, but a product with \
    lanes sells its held units again when they return";

/// What a file says about a product's stock.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Count {
    /// Negative if more units were given away than exist.
    pub(crate) units: i64,
    pub(crate) expected_sold: Option<u64>,
}

/// Returns the body of the request, or `None` if the stock stays unchanged. Appends its effect to `changes`.
pub(crate) fn plan(
    parsed: &mut ParsedProduct,
    product: &ProductJson,
    options: &ParseOptions,
    changes: &mut Vec<FieldChange>,
) -> Result<Option<StockAdjustmentBody>, FieldError> {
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

    let count = Count { units: units.cast_signed(), expected_sold: parsed.expected_sold };
    plan_adjustment(count, product, options, changes, &mut parsed.warnings)
}

/// Like [`plan`], for a row that has a count.
pub(crate) fn plan_adjustment(
    row: Count,
    product: &ProductJson,
    options: &ParseOptions,
    changes: &mut Vec<FieldChange>,
    warnings: &mut Vec<Message>,
) -> Result<Option<StockAdjustmentBody>, FieldError> {
    let stock = &product.current_stock;
    if options.deducts_sales
        && let Some(problem) = check_deduction(row, stock)
    {
        if options.only_stock {
            return Err(("expected_sold", problem));
        }
        warnings.push(problem);
    }

    let units = row.units;
    let is_on_hand = options.counts_on_hand();
    // Two kinds of sales certainly have no unit in the count: those after a count of nothing, and those after this plan.
    let deducts_sales = options.deducts_sales
        || (options.only_stock && is_on_hand && (units <= 0 || row.expected_sold.is_none()));
    // No later sale makes a count of nothing too high, and skipping its row would leave the old stock on sale.
    let is_empty = is_on_hand && units == 0 && stock.available > 0 && !deducts_sales;
    let expected_sold = row.expected_sold.filter(|_| !is_empty).unwrap_or(stock.sold);
    let is_outdated = expected_sold != stock.sold && !deducts_sales;
    let counted_sales = if deducts_sales { expected_sold.min(stock.sold) } else { expected_sold };
    let mut count = if is_on_hand { counted_sales } else { 0 }.saturating_add_signed(units);

    let allows_shortfall = is_on_hand || options.only_stock;
    let committed = stock.held + stock.sold;
    if allows_shortfall && count < committed {
        if product.lanes > 1 {
            warnings.push(message::SHORTFALL_WITH_LANES.after(SHORTFALL_WITH_LANES));
            count = committed;
        } else {
            warnings.push(SHORTFALL.into());
        }
    }

    let protects_payments = options.only_stock && product.lanes == 1;
    let starts_protection = protects_payments && count < committed && !stock.payments_protected;
    let protection = starts_protection.then(|| FieldChange {
        field: "payments_protected".to_owned(),
        from: false.into(),
        to: true.into(),
    });

    let current_count = stock.total.saturating_sub(stock.shortfall);
    if count == current_count {
        // The stock already matches, so units sold since the file was written cause only a warning. This
        // lets an interrupted import be run again during a sale.
        if is_outdated {
            warnings.push("expected_sold is outdated, but the stock needs no change".into());
        }
        changes.extend(protection);
        return Ok(starts_protection.then(|| with_protection(total_body(count, None))));
    }
    if is_outdated {
        let cause = format!("{} units are sold by now", stock.sold);
        let message = match is_on_hand {
            // Deducting sales cannot help, because there are none beyond `expected_sold`.
            _ if expected_sold > stock.sold => {
                let cause = format!("expected_sold is above the units sold ({})", stock.sold);
                message::COUNT_AHEAD.about(&stock.sold.to_string(), cause)
            }
            true => message::OUTDATED_COUNT.after(cause),
            false => format!("{cause}; count the stock again").into(),
        };
        return Err(("expected_sold", message));
    }

    let total = if allows_shortfall { count.max(committed) } else { count };
    check_total(total, stock)?;
    for (field, from, to) in [("total", stock.total, total), ("shortfall", stock.shortfall, total - count)] {
        if from != to {
            changes.push(FieldChange { field: field.to_owned(), from: from.into(), to: to.into() });
        }
    }
    changes.extend(protection);

    if total - count < stock.shortfall {
        warnings.push(message::LOWER_SHORTFALL.after("this count lowers the shortfall"));
    }
    if is_on_hand && count > current_count && stock.sold > 0 && row.expected_sold.is_none() {
        let cause =
            "the stock rises, so sold units go on sale again if the count includes any that had not shipped";
        warnings.push(message::SOLD_AGAIN.after(cause));
    }

    if is_on_hand && product.lanes > 1 {
        // The server refuses the options for lanes, so the plan applies them to the stock that it has read.
        return Ok(Some(on_hand_body(total - stock.sold, stock.sold)));
    }
    let on_hand = units.max(0).cast_unsigned();
    let mut body = match (is_on_hand, options.only_stock) {
        (false, _) => total_body(count, row.expected_sold),
        (true, false) => on_hand_body(on_hand, expected_sold),
        // The API takes no negative count, so the missing units are sent as sales that the count does not cover.
        (true, true) => on_hand_body(on_hand, count - on_hand),
    };

    // Servers up to 0.4.0 refuse these fields, even if they are false.
    if count < committed {
        body.allow_shortfall = Some(true);
    }
    if deducts_sales {
        body.deduct_sales = Some(true);
    }
    Ok(Some(if protects_payments { with_protection(body) } else { body }))
}

/// Returns the reason if the row does not allow any sale to be deducted.
fn check_deduction(row: Count, stock: &StockJson) -> Option<Message> {
    match row.expected_sold {
        None => Some(
            message::EXPECTED_SOLD.after("no sale can be deducted, because the row has no expected_sold"),
        ),
        Some(units) if units > stock.sold => {
            let cause = "no sale can be deducted, because expected_sold is above the units sold";
            Some(message::DEDUCTION_AHEAD.about(&stock.sold.to_string(), cause))
        }
        Some(_) => None,
    }
}

/// Holds can outgrow a count after the plan is made, so the options are sent even if it has no shortfall.
fn with_protection(body: StockAdjustmentBody) -> StockAdjustmentBody {
    StockAdjustmentBody { allow_shortfall: Some(true), protect_payments: Some(true), ..body }
}

fn check_total(total: u64, &StockJson { held, sold, .. }: &StockJson) -> Result<(), FieldError> {
    check_range(total, held + sold..=limits::STOCK_MAX).map(drop).map_err(|error| {
        ("stock", format!("with {held} held and {sold} sold, the total ({total}) {error}").into())
    })
}

fn total_body(total: u64, expected_sold: Option<u64>) -> StockAdjustmentBody {
    StockAdjustmentBody { total: Some(total), expected_sold, reason: REASON.to_owned(), ..Default::default() }
}

fn on_hand_body(units: u64, expected_sold: u64) -> StockAdjustmentBody {
    StockAdjustmentBody {
        on_hand: Some(units),
        expected_sold: Some(expected_sold),
        reason: REASON.to_owned(),
        ..Default::default()
    }
}
