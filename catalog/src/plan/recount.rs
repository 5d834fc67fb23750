//! Plans the stock adjustment that gives an existing product the count in its row.
//!
//! Refusing a doubtful count would leave the old stock on sale. It therefore gets both an error and an adjustment,
//! which puts no unit on sale that may not exist.

use api_model::request::StockAdjustmentBody;
use api_model::{ProductJson, StockJson};
use engine::limits;

use crate::options::{ParseOptions, StockMeaning};
use crate::plan::product::FieldChange;
use crate::report::FieldError;
use crate::values::field::check_range;
use crate::values::message::{self, Message};

const REASON: &str = "catalog import";
const SHORTFALL: &str = "fewer units exist than are held or sold, so none stay on sale and the rest is a shortfall; \
    add stock, or cancel holds or orders";
const AMBIGUOUS: &str = "units are sold, and the count does not say whether it includes them, so only those that exist \
    either way are available, until a hold or a restock brings others back";
const FILL_IN_SOLD: &str = "fill in the sold units that it leaves out, or 0 if it includes all";

/// What a file says about a product's stock.
#[derive(Clone, Copy)]
pub(crate) struct Count {
    /// Negative if more units were given away than exist.
    pub(crate) units: i64,
    pub(crate) expected_sold: Option<u64>,
    /// Whether the file has a column for it. Some systems leave the cell empty for 0, so no option can stand in for it.
    pub(crate) has_sold_column: bool,
    /// Whether there may be fewer units, so that the count must not raise the stock.
    pub(crate) is_upper_bound: bool,
}

#[derive(Default)]
pub(crate) struct Recount {
    /// `None` if the stock stays unchanged.
    pub(crate) adjustment: Option<StockAdjustmentBody>,
    pub(crate) changes: Vec<FieldChange>,
    pub(crate) warnings: Vec<Message>,
    /// Why the adjustment is not the whole count.
    pub(crate) doubt: Option<FieldError>,
}

/// Returns how many units exist according to the books, with the sold ones.
pub(crate) fn existing_units(stock: &StockJson) -> u64 {
    stock.total.saturating_sub(stock.shortfall)
}

pub(crate) fn plan(
    count: Count,
    product: &ProductJson,
    options: &ParseOptions,
) -> Result<Recount, FieldError> {
    let stock = &product.current_stock;
    let committed = stock.held + stock.sold;
    let mut recount = Recount::default();
    let Reading { mut units, mut is_on_hand } = read(count, stock, options.stock_meaning, &mut recount.doubt);
    check_range(units, 0..=limits::STOCK_MAX).map_err(|error| {
        ("stock", format!("with {} sold, the total ({units}) {error}", stock.sold).into())
    })?;

    let has_lanes = product.lanes > 1;
    if units < committed && has_lanes {
        let cause = format!(
            "the free units go off sale, but {} of those that are held or sold do not exist, and a product with lanes \
             sells them again when they come back",
            committed - units
        );
        let remedy = if stock.held > 0 { message::HOLDS_WITH_LANES } else { message::ORDERS_WITH_LANES };
        recount.warnings.push(remedy.about(&product.id, cause));
        units = committed;
        is_on_hand = false;
    }
    let shortfall = committed.saturating_sub(units);
    if shortfall > 0 {
        recount.warnings.push(SHORTFALL.into());
    }
    if shortfall < stock.shortfall {
        recount.warnings.push(message::LOWER_SHORTFALL.after("this count lowers the shortfall"));
    }

    let starts_protection = shortfall > 0 && !stock.payments_protected;
    if units == existing_units(stock) && !starts_protection {
        return Ok(recount);
    }
    for (field, from, to) in [
        ("total", stock.total, units.max(committed)),
        ("shortfall", stock.shortfall, shortfall),
        ("available", stock.available, units.saturating_sub(committed)),
    ] {
        recount.changes.extend((from != to).then(|| FieldChange::new(field, from, to)));
    }
    recount.changes.extend(starts_protection.then(|| FieldChange::new("payments_protected", false, true)));

    // These are the defaults, but not on a node of 0.7.0, which a rolling upgrade still has. Those refuse them for lanes.
    let option = (!has_lanes).then_some(true);
    let mut body = StockAdjustmentBody {
        allow_shortfall: option,
        protect_payments: option,
        reason: REASON.to_owned(),
        ..Default::default()
    };
    if is_on_hand {
        // The API takes no negative count, so the missing units are sent as sales that the count does not cover.
        let on_hand = count.units.max(0).cast_unsigned();
        body.on_hand = Some(on_hand);
        body.expected_sold = Some(units - on_hand);
        body.deduct_sales = option;
    } else {
        body.total = Some(units);
        // A later sale must not keep a lower total from applying.
        let is_precondition =
            options.stock_meaning == Some(StockMeaning::Total) && units > existing_units(stock);
        body.expected_sold = count.expected_sold.filter(|_| is_precondition);
    }
    recount.adjustment = Some(body);
    Ok(recount)
}

/// Returns the units that exist, with the sold ones, for a count that may include any of those.
///
/// The available units are those of the lower reading. A shortfall is that of the higher one, so that no buyer loses a
/// hold by a guess.
pub fn ambiguous_total(count: i64, held: u64, sold: u64) -> u64 {
    let [lower, higher] = [0, sold].map(|left_out| left_out.saturating_add_signed(count));
    lower.max(higher.min(held + sold))
}

/// What a count makes of the stock.
struct Reading {
    /// The units that exist, with the sold ones.
    units: u64,
    /// Whether they are the count plus some of the sold units.
    is_on_hand: bool,
}

fn read(
    count: Count,
    stock: &StockJson,
    meaning: Option<StockMeaning>,
    doubt: &mut Option<FieldError>,
) -> Reading {
    let sold = stock.sold;
    let plus_sold = |units: u64| units.saturating_add_signed(count.units);
    let mut conflict = None;
    let reading = match (meaning, count.expected_sold) {
        (Some(StockMeaning::Total), expected_sold) => {
            if expected_sold.is_some_and(|expected| expected != sold) {
                conflict = Some(format!("{sold} units are sold by now; count the stock again").into());
            }
            Reading { units: plus_sold(0), is_on_hand: false }
        }
        (_, Some(expected_sold)) if expected_sold > sold => {
            let cause =
                format!("expected_sold is above the units sold ({sold}), so it may count other channels");
            *doubt = Some(("expected_sold", message::COUNT_AHEAD.about(&sold.to_string(), cause)));
            let units = ambiguous_total(count.units, stock.held, sold).min(existing_units(stock));
            return Reading { units, is_on_hand: false };
        }
        (_, Some(expected_sold)) => Reading { units: plus_sold(expected_sold), is_on_hand: true },
        (_, None) if sold > 0 && (meaning.is_none() || count.has_sold_column) => {
            let error = match count.has_sold_column {
                true => ("expected_sold", format!("{AMBIGUOUS}; {FILL_IN_SOLD}").into()),
                false => ("stock", message::SOLD_UNITS.after(AMBIGUOUS)),
            };
            // A count of nothing includes no sold unit.
            *doubt = (count.units > 0).then_some(error);

            let units = ambiguous_total(count.units, stock.held, sold);
            let units_max = if stock.shortfall > 0 { existing_units(stock) } else { u64::MAX };
            Reading { units: units.min(units_max), is_on_hand: false }
        }
        (_, None) => Reading { units: plus_sold(sold), is_on_hand: true },
    };

    // An import that was interrupted can run again during a sale, so a count that changes nothing has no conflict.
    let conflict = conflict.filter(|_| reading.units != existing_units(stock));
    if conflict.is_none() && !count.is_upper_bound {
        return reading;
    }
    *doubt = conflict.map(|conflict| ("expected_sold", conflict));
    Reading { units: reading.units.min(existing_units(stock)), is_on_hand: false }
}
