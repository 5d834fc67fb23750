//! Converts backend failures to HTTP error responses. The backend fails if a shard's state machine rejects
//! the request ([`Refusal`]), if it is overloaded or unavailable, or if the outcome is unknown.

mod access;
mod carts_and_codes;

use std::borrow::Cow;

use api_model::ApiEnum;
use api_model::request::{Body, ProductBody, ReservationBody};
use engine::sale::AddressProblem;
use engine::sign_in::SignInConflict;
use engine::view::{OrderStatus, ReservationStatus};
use engine::{
    AmountLimits, ConflictingStatus, InvalidField, PaymentMode, ProductStatus, Refusal, ReservationId,
    ShardResponse, UnixMillis, limits,
};

use super::price_limits::describe_amounts;
use crate::backend_api::{ListQueryUnavailable, SubmitError};
use crate::http::json::Timestamp;
use crate::http::problem::code::ErrorCode;
use crate::http::problem::response::{DEFAULT_RETRY_AFTER_SECS, Problem, ProblemExtension};
use crate::http::time;

/// `Retry-After` for a caller with too many stored idempotency keys. It is fixed, because the gateway cannot
/// tell when the next key will expire.
const TOO_MANY_KEYS_RETRY_AFTER_SECS: u64 = 60;

impl From<Refusal> for Problem {
    fn from(refusal: Refusal) -> Problem {
        match refusal {
            Refusal::NotReady => Problem::from(SubmitError::Unavailable).with_detail(
                "the shard is starting, or this request needs a feature that becomes available once every \
                 node is upgraded and running; nothing was changed, so retry later",
            ),
            // The command's deadline passed before the shard applied it.
            Refusal::TooLate => SubmitError::Unavailable.into(),
            Refusal::TooManyKeys => too_many_keys_problem(),
            Refusal::Invalid(field) => invalid_field_problem(field),
            Refusal::NotFound => Problem::not_found(),
            Refusal::KeyReused => Problem::new(
                ErrorCode::IdempotencyKeyReused,
                "this Idempotency-Key was already used for a different request to this path",
            ),
            Refusal::RevisionMismatch { revision } => revision_mismatch_problem(revision),
            Refusal::SoldMismatch { sold } => {
                let detail = format!(
                    "`expected_sold` does not match: {sold} sold; account for the difference and retry"
                );
                Problem::new(ErrorCode::PreconditionFailed, detail)
                    .with_extension(ProblemExtension::SoldUnits(sold))
            }
            Refusal::AmountMismatch { amount } => {
                let detail = format!(
                    "`expected_amount` does not match: the amount is now {amount}; show it and retry"
                );
                Problem::new(ErrorCode::PreconditionFailed, detail)
                    .with_extension(ProblemExtension::PaymentTotal(amount))
            }
            Refusal::EditForbidden => Problem::new(
                ErrorCode::Forbidden,
                "a buyer can change only `quantity`, `lines` and `metadata`, and only if each product's \
                 `buyer_can_edit` is true; use a service token for other changes",
            ),
            Refusal::SaleNotStarted { opens_at } => sale_not_started_problem(opens_at, time::now()),
            Refusal::SalePaused => Problem::new(
                ErrorCode::SalePaused,
                "the sale was paused by an operator or by a restore, or the product is frozen because its \
                 stock counts are inconsistent",
            ),
            Refusal::SaleEnded => Problem::new(ErrorCode::SaleEnded, "the sale of this product has ended"),
            Refusal::LimitReached {
                limit,
                is_article_limit,
                is_group_limit,
                live_reservations: reservations,
            } => limit_reached_problem(limit, *is_article_limit, is_group_limit, reservations),
            Refusal::SoldOut { available, may_become_available } => {
                sold_out_problem(available, may_become_available)
            }
            Refusal::Conflict(status) => conflict_problem(status),
            Refusal::StockCommitted { held, sold } => stock_committed_problem(held, sold),
            Refusal::ReservationExpired => {
                Problem::new(ErrorCode::ReservationExpired, "the reservation has expired")
            }
            Refusal::NotAdmitted(mode) => access::not_admitted_problem(mode),
            Refusal::Code(problem) => carts_and_codes::code_problem(problem),
            Refusal::Line(line) => Problem::from(line.refusal).for_line(line.index, line.product),
            Refusal::ListFull { limit } => access::list_full_problem(limit),
            // The request reached the wrong one of the shards that share the product's stock. The backend
            // resends it to the right shard, so clients should never see this refusal.
            Refusal::WrongLane { .. } => SubmitError::Unavailable.into(),
        }
    }
}

impl Problem {
    /// Creates the error for a shard response whose variant does not match the request.
    pub(crate) fn unexpected_response(response: &ShardResponse) -> Problem {
        if *response == ShardResponse::Empty {
            // The request was a retry with a known idempotency key, but the result of the original request
            // has since been deleted.
            return Problem::not_found();
        }
        tracing::error!(answer = ?response, "engine returned an unexpected result variant");
        Problem::internal()
    }
}

/// Returns the error for a request that expected another revision of a product. `revision` is the product's
/// current revision, or 0 if the product does not exist.
pub(crate) fn revision_mismatch_problem(revision: u64) -> Problem {
    let detail = match revision {
        0 => "the product does not exist".to_owned(),
        _ => format!("the product's current revision is {revision}"),
    };
    Problem::new(ErrorCode::PreconditionFailed, detail)
        .with_extension(ProblemExtension::CurrentRevision(revision))
}

fn too_many_keys_problem() -> Problem {
    Problem::new(
        ErrorCode::RateLimited,
        format!(
            "too many idempotency keys are stored for this caller; the limit is {} per buyer and {} per \
             shard for all operators combined",
            limits::IDEMPOTENCY_KEYS_PER_BUYER,
            limits::OPERATOR_IDEMPOTENCY_KEYS_PER_SHARD
        ),
    )
    .with_retry_after(TOO_MANY_KEYS_RETRY_AFTER_SECS)
}

fn sale_not_started_problem(opens_at: UnixMillis, now: UnixMillis) -> Problem {
    let retry_after_secs = opens_at.since(now).0.div_ceil(1_000).max(1);
    Problem::new(ErrorCode::SaleNotStarted, format!("the sale opens at {}", Timestamp(opens_at)))
        .with_extension(ProblemExtension::OpensAt(opens_at))
        .with_retry_after(retry_after_secs)
}

fn limit_reached_problem(
    limit: u32,
    is_article_limit: bool,
    is_group_limit: bool,
    reservations: Vec<ReservationId>,
) -> Problem {
    let scope = if is_group_limit {
        "this product group"
    } else if is_article_limit {
        "all variants of this article"
    } else {
        "this product"
    };
    Problem::new(
        ErrorCode::LimitReached,
        format!("the request would exceed the limit of {limit} per buyer for {scope}"),
    )
    .with_extension(ProblemExtension::BuyerLimit {
        limit,
        is_article_limit,
        is_product_group_limit: is_group_limit,
        reservations,
    })
}

fn sold_out_problem(available: u64, may_become_available: bool) -> Problem {
    let detail = match (available, may_become_available) {
        (0, false) => "no units are available, and none are held",
        (0, true) => "no units are available, but some are held and may be released",
        _ => "fewer units are available than requested",
    };
    Problem::new(ErrorCode::SoldOut, detail)
        .with_extension(ProblemExtension::SoldOut { available, may_become_available })
}

fn conflict_problem(state: ConflictingStatus) -> Problem {
    let (object, status_name) = match state {
        ConflictingStatus::Product(status) => ("product", status.api_name()),
        ConflictingStatus::Reservation(status) => ("reservation", status.api_name()),
        ConflictingStatus::Order(status) => ("order", status.api_name()),
        ConflictingStatus::PaymentAttemptsExhausted => return payment_attempt_limit_problem(),
        ConflictingStatus::PaymentModeMismatch(status, payment) => {
            return wrong_payment_mode_problem(status, payment);
        }
        ConflictingStatus::ChargesRequired => {
            let detail = "this product requires `charges` before payment; create a reservation, set them \
                 with PATCH /v1/reservations/{id} and a service token, then pay";
            return conflict_with_status(ReservationStatus::Held, detail);
        }
        ConflictingStatus::BuyerEditsExhausted => {
            let detail = format!(
                "a buyer can change a reservation {} times; the shop must make the change",
                limits::BUYER_EDITS_MAX
            );
            return conflict_with_status(ReservationStatus::Held, detail);
        }
        ConflictingStatus::ChargesSet => {
            let detail = "a buyer cannot change a reservation whose `charges` are set; the shop must make \
                 the change, or set `charges` to null";
            return conflict_with_status(ReservationStatus::Held, detail);
        }
        ConflictingStatus::NoPendingAction(status) => {
            let detail = "only a payment whose status is `requires_action` can be abandoned; retrieve the \
                 reservation and check `payment`";
            return conflict_with_status(status, detail);
        }
        ConflictingStatus::CapturePending(status) => {
            let detail = "units cannot be taken back while the order's `capture` is `pending`; retry when it \
                 is `captured`";
            return conflict_with_status(status, detail);
        }
        ConflictingStatus::RefundFailureUnconfirmed => {
            let detail = "a refund of this order has just failed, and the provider may have made it after all; wait a few \
                 seconds while that is checked, and look at the order's refunds before you try again";
            return Problem::new(ErrorCode::Conflict, detail);
        }
        ConflictingStatus::RefundOutcomeKnown(status) => {
            let detail = "only a refund with `outcome_unknown` can be abandoned; this one is still being sent, or \
                 the provider has made or refused it, so retrieve it again";
            return conflict_with_status(status, detail);
        }
        ConflictingStatus::NoProviderPayment(status) => {
            let detail = "the order has no payment at the payment provider; only an order whose `capture` is \
                 `pending` or `captured` can be synced";
            return conflict_with_status(status, detail);
        }
        ConflictingStatus::BuyerHasOpenHold => {
            return Problem::new(
                ErrorCode::Conflict,
                "the buyer has an open hold; cancel it or wait until it ends",
            );
        }
        ConflictingStatus::BuyerHasOpenPayment => {
            return Problem::new(
                ErrorCode::Conflict,
                "the buyer has a payment or refund in progress; wait until it ends",
            );
        }
        ConflictingStatus::BuyerCountsAgainstLimit => {
            return Problem::new(
                ErrorCode::Conflict,
                "the buyer's orders count against the per-buyer limit of a running sale; retry once that sale has \
                 closed or is archived, or erase with `force` (`--force`), after which the buyer can buy again",
            );
        }
        ConflictingStatus::BuyerIsWaiting => {
            return Problem::new(
                ErrorCode::Conflict,
                "the buyer is in a queue, on a waitlist or in an undecided draw; remove the place or entry \
                 with DELETE, or wait until it ends",
            );
        }
        ConflictingStatus::LanesWithGroupLimit => {
            return Problem::new(
                ErrorCode::Conflict,
                "a group cannot have both a limit across its products (its `max_per_buyer`, or a product's \
                 `max_per_buyer_in_group`) and a product with `lanes` above 1, because the \
                 limit is counted on one shard and includes the orders of archived products; do without the group \
                 limit, or create the new product in another group (the part of its id before the first dot)",
            );
        }
        ConflictingStatus::LanesWithWaitlist => {
            return Problem::new(
                ErrorCode::Conflict,
                "a product with `lanes` above 1 cannot have a `waitlist`, because a waitlist offers the units of one \
                 shard; set `waitlist` to false, or use a product with one lane",
            );
        }
        ConflictingStatus::LanesWithSaleSettings => {
            return Problem::new(
                ErrorCode::Conflict,
                "a group with a product with `lanes` above 1 cannot have shipping, pickup, tax rates, \
                 `max_orders_per_card`, `limit_per_article` or `buyers_cancel_free_orders`, because they are kept on \
                 one shard; use products with one lane",
            );
        }
        ConflictingStatus::SaleCurrency(currency) => {
            let detail = format!(
                "the group's shipping and tax are in {currency}, so all its products must be; use one currency, or \
                 clear the group's `shipping`, `pickup` and `tax_rates`"
            );
            return Problem::new(ErrorCode::Conflict, detail);
        }
        ConflictingStatus::LanesWith(feature) => return carts_and_codes::lanes_conflict(feature),
        ConflictingStatus::DrawWith(feature) => return carts_and_codes::draw_conflict(feature),
        ConflictingStatus::HiddenWithWaitlist => {
            let detail = "a product cannot have both `requires_code` and a `waitlist`, whose offers use no code; set \
                 one of them to false";
            return Problem::new(ErrorCode::Conflict, detail);
        }
        ConflictingStatus::CartsDisabled => {
            let detail = "this group does not allow carts; set `carts` to true in its settings, or reserve one product";
            return Problem::new(ErrorCode::Conflict, detail);
        }
        ConflictingStatus::MixedCart => {
            let detail = "all lines must have one currency, and those with a price one `payment`; reserve this product separately";
            return Problem::new(ErrorCode::Conflict, detail);
        }
        ConflictingStatus::LinesFixed => {
            let detail = "a cart has no single `quantity`; send `lines` to lower or remove its lines, or cancel it and create a larger one";
            return conflict_with_status(ReservationStatus::Held, detail);
        }
        ConflictingStatus::CodeInOtherSet(index) => {
            let detail = format!("`codes[{index}]` is in another set of this group; leave it out");
            return Problem::new(ErrorCode::Conflict, detail);
        }
        ConflictingStatus::GroupExists => {
            let detail =
                "this group already has products; choose another `group`, or change the existing sale";
            let reason = ProblemExtension::Reason(Box::new(("group_exists".to_owned(), Vec::new())));
            return Problem::new(ErrorCode::Conflict, detail).with_extension(reason);
        }
        ConflictingStatus::SaleCancelled => {
            let detail =
                "the sale of this group was cancelled; use a product ID with another group before the dot";
            return Problem::new(ErrorCode::Conflict, detail);
        }
        ConflictingStatus::OrderNotCancellable => {
            let detail = "only a free order can be cancelled, in a group with `buyers_cancel_free_orders`; ask the \
                          shop for a refund";
            return Problem::new(ErrorCode::Conflict, detail);
        }
        ConflictingStatus::BuyerErased => {
            let detail = "the buyer of this order was erased, so it cannot have metadata or a note; keep them elsewhere";
            return Problem::new(ErrorCode::Conflict, detail);
        }
        ConflictingStatus::TooManyCancellations => {
            let detail = format!(
                "a buyer can cancel {} free orders in a sale; ask the shop to cancel this one",
                engine::limits::CANCELLED_FREE_ORDERS_MAX
            );
            return Problem::new(ErrorCode::Conflict, detail);
        }
        ConflictingStatus::PaymentUsed => {
            let detail = "this `payment_reference` already has an order of the same product; find it with \
                          GET /v1/orders?search= before you refund anything";
            return conflict_with_status(ReservationStatus::Paid, detail);
        }
        ConflictingStatus::TooManyRevocations => {
            let detail =
                "too many tokens or sessions are revoked; remove the token from the configuration instead";
            return Problem::new(ErrorCode::Conflict, detail);
        }
        ConflictingStatus::ImageMissing => {
            let detail = "an image is not stored, or was deleted because nothing used it; upload it again";
            return Problem::new(ErrorCode::Conflict, detail);
        }
        ConflictingStatus::ImagesFull => {
            let detail = "there is no room for more photos (128 MiB or 1,000 in all); first remove some, in \
                          the console or with `flashsale photo clear`";
            return Problem::new(ErrorCode::Conflict, detail);
        }
        ConflictingStatus::TokenNameTaken => {
            let detail = "a valid token has this name; choose another name, or revoke that token first";
            return Problem::new(ErrorCode::Conflict, detail);
        }
        ConflictingStatus::TooManyTokens => {
            let detail = "up to 200 created tokens can be valid, and 1,000 can be created in all; revoke one, \
                          or add the token to `auth.tokens`";
            return Problem::new(ErrorCode::Conflict, detail);
        }
        ConflictingStatus::Address(problem) => return address_problem(problem),
        ConflictingStatus::SignIn(conflict) => return sign_in_problem(conflict),
        ConflictingStatus::Access(conflict) => return access::conflict_problem(conflict),
        // Only a node's internal order-archiving commands cause this, so clients should never see it.
        ConflictingStatus::ArchiveChanged => {
            return Problem::new(ErrorCode::Conflict, "the archive changed during the request; retry it");
        }
        // Only internal stock transfers between shards cause this, so clients should never see it.
        ConflictingStatus::TransferMismatch { last_number: last_transfer_number } => {
            let detail =
                format!("the latest transfer between these two lanes is number {last_transfer_number}");
            return Problem::new(ErrorCode::Conflict, detail);
        }
    };

    let remedy = match state {
        ConflictingStatus::Reservation(ReservationStatus::Paying) => {
            "; wait for the payment to end, abandon 3-D Secure with DELETE /v1/reservations/{id}/payment, or release an external payment"
        }
        ConflictingStatus::Order(OrderStatus::Refunded) => {
            "; to put its units back on sale, use POST /v1/orders/{id}/returns"
        }
        _ => "",
    };
    Problem::new(
        ErrorCode::Conflict,
        format!("this operation is not allowed while the {object} is `{status_name}`{remedy}"),
    )
    .with_extension(ProblemExtension::CurrentStatus(status_name))
}

fn address_problem(problem: AddressProblem) -> Problem {
    let (reason, detail) = match problem {
        AddressProblem::Missing => (
            "address_required",
            "the total depends on the destination; set `country`, or `delivery` to `pickup`, in the reservation's \
             `metadata` or contact details",
        ),
        AddressProblem::CountryNotServed => (
            "country_not_served",
            "this sale does not deliver to that `country`; use the two-letter code of a country in the group's \
             `shipping`",
        ),
        AddressProblem::NoPickup => ("no_pickup", "this sale offers no pickup; omit `delivery`"),
    };
    Problem::invalid_request(detail)
        .with_extension(ProblemExtension::Reason(Box::new((reason.to_owned(), Vec::new()))))
}

pub(crate) const SIGN_IN_TOTAL_LIMIT: &str = "sign_in_total";

fn sign_in_problem(conflict: SignInConflict) -> Problem {
    let limited = |name, detail: &'static str, secs| {
        Problem::new(ErrorCode::RateLimited, detail)
            .with_extension(ProblemExtension::NamedLimit(name))
            .with_retry_after(secs)
    };
    match conflict {
        SignInConflict::AddressLimit(until) => limited(
            "sign_in_address",
            "this address has been sent several sign-in mails; use the link in any of them, or retry later",
            until.since(time::now()).0.div_ceil(1_000).max(1),
        ),
        SignInConflict::TotalLimit => {
            limited(SIGN_IN_TOTAL_LIMIT, "too many buyers are signing in; retry later", 30)
        }
        SignInConflict::TooManyGuesses => {
            Problem::new(ErrorCode::Forbidden, "too many wrong codes were entered; use the link in the mail")
        }
    }
}

fn conflict_with_status(status: impl ApiEnum, detail: impl Into<Cow<'static, str>>) -> Problem {
    Problem::new(ErrorCode::Conflict, detail)
        .with_extension(ProblemExtension::CurrentStatus(status.api_name()))
}

fn wrong_payment_mode_problem(status: ProductStatus, payment_mode: PaymentMode) -> Problem {
    let detail =
        format!("this endpoint does not support products whose `payment` is `{}`", payment_mode.api_name());
    conflict_with_status(status, detail)
}

fn payment_attempt_limit_problem() -> Problem {
    let detail = format!(
        "this reservation has reached the limit of {} payment attempts, or {} including failed requests to \
         the payment provider; cancel it and create a new one",
        limits::PAYMENT_ATTEMPTS_MAX,
        limits::PAYMENT_ATTEMPTS_HARD_MAX
    );
    conflict_with_status(ReservationStatus::Held, detail)
}

fn stock_committed_problem(held: u64, sold: u64) -> Problem {
    Problem::new(
        ErrorCode::StockCommitted,
        format!(
            "the stock cannot be reduced below the units already held ({held}) and sold ({sold}); if the units do not \
             exist, send a count as `total` or `on_hand`"
        ),
    )
    .with_extension(ProblemExtension::StockCommitted { held, sold })
}

fn invalid_field_problem(field: InvalidField) -> Problem {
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
        InvalidField::Lanes => ProductBody::invalid_field("lanes").into(),
        InvalidField::Delta => Problem::invalid_field(
            "delta",
            "an integer other than 0 that does not raise the stock above 1000000000",
        ),
        InvalidField::Total => {
            Problem::invalid_request("the total stock, including sold units, must be at most 1000000000")
        }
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
        InvalidField::Consumers => Problem::invalid_field("consumer", "one of at most 16 consumers"),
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
            "a list of at most 20 amounts from 0 to 10000000000000, negated for a discount",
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
        InvalidField::ProviderCursors => {
            Problem::invalid_field("account", "one of at most 10000 provider accounts")
        }
        InvalidField::Buyer => {
            Problem::invalid_field("buyer", "the id of a buyer, not the placeholder `[erased]`")
        }
        InvalidField::Erasures => Problem::invalid_field("buyer", "one of at most 10000000 erased buyers"),
        // The cluster layout is stored in a compare-and-set (CAS) register, whose size is limited.
        InvalidField::CasRegister => Problem::invalid_field("nodes", "a cluster layout of at most 256 KiB"),
        InvalidField::SaleSettings => Problem::invalid_request("a setting of the group is out of range"),
        InvalidField::Lines => Problem::invalid_field(
            "lines",
            "1 to 20 different products of the group, with at most 1000000 units in total",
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
            "the product of one of the order's `lines`; only an order with one line does not need it",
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

impl From<ListQueryUnavailable> for Problem {
    fn from(unavailable: ListQueryUnavailable) -> Problem {
        tracing::warn!(%unavailable, "failed to read a list");
        Problem::new(
            ErrorCode::Unavailable,
            "lists are temporarily unavailable on this node; retry, or use another node",
        )
        .with_retry_after(DEFAULT_RETRY_AFTER_SECS)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retry_after_is_time_until_sale_opens_rounded_up() {
        let retry_after_header = |opens_at, now| {
            let problem = sale_not_started_problem(UnixMillis(opens_at), UnixMillis(now));
            let response = axum::response::IntoResponse::into_response(problem);
            response.headers()["retry-after"].to_str().map(str::to_owned).ok()
        };
        assert_eq!(retry_after_header(2_001, 1_000).as_deref(), Some("2"));
        assert_eq!(retry_after_header(2_000, 1_000).as_deref(), Some("1"));
        assert_eq!(retry_after_header(1_000, 5_000).as_deref(), Some("1"));
    }
}
