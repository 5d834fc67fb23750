//! Error responses for values that only the shard can find invalid.

use api_model::ApiEnum;
use api_model::request::{Body, ProductBody, ReservationBody};
use engine::access::AccessModeKind;
use engine::{AmountLimits, InvalidField, limits};

use super::access;
use crate::handler::price_limits::describe_amounts;
use crate::http::json::Timestamp;
use crate::http::problem::response::{Problem, ProblemExtension};

pub(super) fn invalid_field_problem(field: InvalidField) -> Problem {
    match field {
        InvalidField::Quantity => ReservationBody::invalid_field("quantity").into(),
        InvalidField::Stock => ProductBody::invalid_field("stock").into(),
        InvalidField::Price => ProductBody::invalid_field("price.amount").into(),
        InvalidField::MaxPerBuyer => Problem::invalid_field("max_per_buyer", "an integer of at least 1"),
        InvalidField::MaxPerBuyerInGroup => {
            Problem::invalid_field("max_per_buyer_in_group", "an integer of at least 1, or null")
        }
        InvalidField::HoldSeconds => ProductBody::invalid_field("hold_seconds").into(),
        InvalidField::ClosesAt => Problem::invalid_field("closes_at", "a time after `opens_at`, or null"),
        InvalidField::NeverOnSale { opens_at, closes_at } => Problem::invalid_request(format!(
            "a product would close at {}, before it opens at {}, because both its own times and its sale's apply; \
             choose another time, or first change the product or the sale that has the other one",
            Timestamp(closes_at),
            Timestamp(opens_at)
        )),
        InvalidField::DrawBeforeSale { sale_opens_at, draw_closes_at } => Problem::invalid_request(format!(
            "the draw would close at {}, so its winners could pay before the sale opens at {}; open the sale earlier, \
             or close the draw later (in a schedule, with `draw_closes_at`)",
            Timestamp(draw_closes_at),
            Timestamp(sale_opens_at)
        )),
        InvalidField::SaleClosesFirst { sale_closes_at, mode, list_time } => {
            Problem::invalid_request(format!(
                "the sale would close at {}, but its {} at {}; schedule the group with a later `closes_at`, or choose an \
             earlier time for the {}",
                Timestamp(sale_closes_at),
                if mode == AccessModeKind::Draw { "draw closes" } else { "queue opens" },
                Timestamp(list_time),
                mode.api_name()
            ))
        }
        InvalidField::Lanes => ProductBody::invalid_field("lanes").into(),
        InvalidField::Delta => Problem::invalid_field(
            "delta",
            &format!("an integer other than 0 that does not raise the stock above {}", limits::STOCK_MAX),
        ),
        InvalidField::Total => Problem::invalid_request(format!(
            "the total stock, including sold units, must be at most {}",
            limits::STOCK_MAX
        )),
        // The route that confirms a payment has its own text.
        InvalidField::Amount { expected } => {
            let range = if expected == 0 { "0".to_owned() } else { format!("1 to {expected}") };
            Problem::invalid_field("amount", &format!("{range}, what is left to refund"))
                .with_extension(ProblemExtension::PaymentTotal(expected))
        }
        InvalidField::Currency => Problem::invalid_field("currency", "the currency of the reservation"),
        InvalidField::Restock => Problem::invalid_field(
            "restock",
            "false unless this refund has `lines`, or completes the amount of an order that has not been restocked",
        ),
        InvalidField::Consumers => Problem::invalid_field(
            "consumer",
            &format!("one of at most {} consumers", limits::EVENT_CONSUMERS_MAX),
        ),
        InvalidField::Sequence => {
            Problem::invalid_field("sequence", "the sequence number of an existing event")
        }
        InvalidField::StateMachineVersion => {
            Problem::invalid_field("rules", "a version that every replica supports")
        }
        InvalidField::PaymentMethod => Problem::invalid_field(
            "payment_method",
            "the payment provider's payment method ID for the card, or null with `confirmation_token`, \
             because this product is paid through the provider",
        ),
        InvalidField::Products => Problem::invalid_request(format!(
            "this product's shard has reached the limit of {} products",
            limits::PRODUCTS_PER_SHARD
        )),
        InvalidField::Charges => Problem::invalid_field(
            "charges",
            &format!(
                "a list of at most {} amounts from 0 to {}, negated for a discount",
                limits::EXTRA_CHARGES_MAX,
                limits::EXTRA_CHARGE_AMOUNT_MAX
            ),
        ),
        InvalidField::TotalAmount { total, limits } => invalid_total_problem(total, limits),
        InvalidField::ExpiresAt { latest } => Problem::invalid_field(
            "expires_at",
            &format!("in the future and no later than {}, the end of the longest hold", Timestamp(latest)),
        ),
        InvalidField::Metadata => Problem::invalid_request(
            "`metadata` would have too many keys or bytes after merging; delete keys by setting them to null",
        ),
        InvalidField::ReturnQuantity { returnable: 0 } => Problem::invalid_request(
            "`quantity` cannot be returned: all units of this line are already back on sale",
        ),
        InvalidField::ReturnQuantity { returnable } => Problem::invalid_field(
            "quantity",
            &format!("an integer from 1 to {returnable}, the units of this line that are not back on sale"),
        ),
        InvalidField::ProviderCursors => Problem::invalid_field(
            "account",
            &format!("one of at most {} provider accounts", limits::PROVIDER_CURSORS_MAX),
        ),
        InvalidField::Buyer => {
            Problem::invalid_field("buyer", "the id of a buyer, not the placeholder `[erased]`")
        }
        InvalidField::Erasures => Problem::invalid_field(
            "buyer",
            &format!("one of at most {} erased buyers", limits::ERASED_BUYERS_MAX),
        ),
        // The cluster layout is stored in a compare-and-set (CAS) register, whose size is limited.
        InvalidField::CasRegister => Problem::invalid_field(
            "nodes",
            &format!("a cluster layout of at most {} KiB", limits::CAS_REGISTER_BYTES_MAX >> 10),
        ),
        InvalidField::SaleSettings => Problem::invalid_request("a setting of the group is out of range"),
        InvalidField::Lines => Problem::invalid_field(
            "lines",
            &format!(
                "1 to {} different products of the group, with at most {} units in total",
                limits::CART_LINES_MAX,
                limits::QUANTITY_MAX
            ),
        ),
        InvalidField::KeptLine { index, held } => Problem::invalid_field(
            &format!("lines[{index}]"),
            &format!(
                "a product that is listed once, with a `quantity` of at most {held}, which the reservation holds; for \
                 more units, create another reservation"
            ),
        ),
        InvalidField::NoPaidLine => Problem::invalid_request(
            "`lines` would leave no line that is paid for; list every line to keep, or cancel the reservation",
        ),
        InvalidField::SaleProducts => {
            Problem::invalid_field("products", &format!("a list of 1 to {}", limits::NEW_SALE_PRODUCTS_MAX))
        }
        InvalidField::ReturnLine => Problem::invalid_field(
            "product_id",
            "the product of one of the order's `lines` or `exchanges`; only an order with one product does not need it",
        ),
        InvalidField::ExchangedLine => Problem::invalid_field(
            "from_product_id",
            "the product of one of the order's `lines`; only an order with one line does not need it",
        ),
        InvalidField::ExchangeProduct => {
            Problem::invalid_field("to_product_id", "another product of the order's sale")
        }
        InvalidField::ExchangeQuantity { exchangeable } => Problem::invalid_field(
            "quantity",
            &format!("at most {exchangeable}, the units of that line which are not refunded"),
        ),
        InvalidField::ListedProduct(index) => Problem::invalid_request(format!(
            "the product at position {index} of the list, counting from 0, does not exist; check its id, or create it first"
        )),
        InvalidField::Quota => Problem::invalid_request(format!(
            "a group can have {} quotas, which list at most {} products in total; delete one first",
            limits::QUOTAS_PER_GROUP,
            limits::LISTED_PRODUCTS_PER_GROUP
        )),
        InvalidField::CodeSet => Problem::invalid_request(format!(
            "a group can have {} sets of codes, which unlock at most {} products in total; delete one first",
            limits::CODE_SETS_PER_GROUP,
            limits::LISTED_PRODUCTS_PER_GROUP
        )),
        InvalidField::Codes => Problem::invalid_request(format!(
            "this group's shard would have more than {} codes; delete the sets of past sales",
            limits::CODES_PER_SHARD
        )),
        InvalidField::UnknownCode(index) => Problem::invalid_request(format!(
            "`codes[{index}]` is not a code of this group; correct it or leave it out"
        )),
        InvalidField::IncludedTax { total } => Problem::invalid_field(
            "included_tax_amount",
            &format!("at most {total}, the total that includes it"),
        ),
        InvalidField::RefundLine(index) => Problem::invalid_field(
            &format!("lines[{index}].product_id"),
            "the product of one of the order's `lines`, and named only once",
        ),
        InvalidField::RefundQuantity { index, refundable: 0 } => Problem::invalid_request(format!(
            "all units of `lines[{index}]` are already refunded; leave it out"
        )),
        InvalidField::RefundQuantity { index, refundable } => Problem::invalid_field(
            &format!("lines[{index}].quantity"),
            &format!("an integer from 1 to {refundable}, the units of this line that are not refunded yet"),
        ),
        InvalidField::RestockQuantity { index, restockable } => Problem::invalid_field(
            &format!("lines[{index}].restock_quantity"),
            &format!(
                "at most {restockable}, the refunded units that are neither back on sale nor restocked by a pending refund"
            ),
        ),
        InvalidField::TotalTooSmall { total, min } => {
            let detail = format!(
                "the total is {total}, but the payment provider charges at least {min}; reserve a cart \
                 with more in it"
            );
            Problem::invalid_request(detail).with_extension(total_too_small())
        }
        InvalidField::Access(field) => access::invalid_field_problem(field),
    }
}

fn invalid_total_problem(total: i64, limits: Option<AmountLimits>) -> Problem {
    let rule = match limits {
        Some(limits) => format!("the payment provider can only charge {}", describe_amounts(limits)),
        None => "it cannot be negative".to_owned(),
    };
    let problem = Problem::invalid_request(format!(
        "the total would be {total}, but {rule}; change `charges`, `quantity` or `lines`"
    ));

    let is_too_small = limits.is_some_and(|limits| total < limits.min.cast_signed());
    if is_too_small { problem.with_extension(total_too_small()) } else { problem }
}

fn total_too_small() -> ProblemExtension {
    ProblemExtension::Reason(Box::new(("total_too_small".to_owned(), Vec::new())))
}
