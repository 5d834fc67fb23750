//! Converts backend failures to error responses. A refusal is the state machine's definite rejection of a
//! request; the other failures are overload, unavailability and an unknown outcome.

use std::borrow::Cow;

use engine::view::{OrderStatus, ReservationStatus};
use engine::{
    AmountLimits, ConflictState, Field, LogTime, PaymentMode, ProductStatus, Refusal, ReservationId,
    ShardResponse, limits,
};

use super::access;
use super::code::Code;
use super::response::{Problem, ProblemExtension};
use crate::api_enum::ApiEnum;
use crate::json::Timestamp;
use crate::port::{ListsUnavailable, SubmitError};
use crate::price_limits::describe_amounts;
use crate::time;

/// `Retry-After` for a caller with too many stored idempotency keys. It is fixed, because the gateway cannot
/// tell when the next key will expire.
const TOO_MANY_KEYS_RETRY_AFTER_SECS: u64 = 60;

impl From<Refusal> for Problem {
    fn from(refusal: Refusal) -> Problem {
        match refusal {
            Refusal::NotReady => Problem::from(SubmitError::Unavailable).detail(
                "the shard is starting, or this request needs a feature that becomes available once every \
                 node is upgraded and running; nothing was changed, so retry later",
            ),
            Refusal::TooLate => SubmitError::Unavailable.into(),
            Refusal::TooManyKeys => too_many_keys(),
            Refusal::Invalid(field) => invalid(field),
            Refusal::NotFound => Problem::not_found(),
            Refusal::KeyReused => Problem::new(
                Code::IdempotencyKeyReused,
                "this Idempotency-Key was already used for a different request to this path",
            ),
            Refusal::RevisionMismatch { revision } => revision_mismatch(revision),
            Refusal::SoldMismatch { sold } => {
                let detail = format!(
                    "`expected_sold` does not match: {sold} sold; account for the difference and retry"
                );
                Problem::new(Code::PreconditionFailed, detail).with_extension(ProblemExtension::Sold(sold))
            }
            Refusal::AmountMismatch { amount } => {
                let detail = format!(
                    "`expected_amount` does not match: the total is {amount}; show it to the buyer and retry"
                );
                Problem::new(Code::PreconditionFailed, detail)
                    .with_extension(ProblemExtension::Amount(amount))
            }
            Refusal::EditForbidden => Problem::new(
                Code::Forbidden,
                "a buyer can change only `quantity` and `metadata`, and only if the product's \
                 `buyer_can_edit` is true; use a service token for other changes",
            ),
            Refusal::SaleNotStarted { opens_at } => sale_not_started(opens_at, time::now()),
            Refusal::SalePaused => Problem::new(
                Code::SalePaused,
                "the product was paused by an operator, or frozen because its stock counts are inconsistent",
            ),
            Refusal::SaleEnded => Problem::new(Code::SaleEnded, "the sale of this product has ended"),
            Refusal::LimitReached { limit, in_group, live: reservations } => {
                limit_reached(limit, in_group, reservations)
            }
            Refusal::SoldOut { available, may_return } => sold_out(available, may_return),
            Refusal::Conflict(status) => conflict(status),
            Refusal::StockCommitted { held, sold } => stock_committed(held, sold),
            Refusal::ReservationExpired => {
                Problem::new(Code::ReservationExpired, "the reservation has expired")
            }
            Refusal::NotAdmitted(mode) => access::not_admitted(mode),
            Refusal::ListFull { limit } => access::list_full(limit),
            // The backend resends such a request to the buyer's lane (the shard with that buyer's share of
            // the stock), so clients should never see this refusal.
            Refusal::WrongLane { .. } => SubmitError::Unavailable.into(),
        }
    }
}

impl Problem {
    /// Creates the problem for a shard response of an unexpected variant.
    pub(crate) fn unexpected(response: &ShardResponse) -> Problem {
        if *response == ShardResponse::Empty {
            // The idempotency record still exists, but the object it refers to is no longer retained.
            return Problem::not_found();
        }
        tracing::error!(answer = ?response, "engine returned an unexpected result variant");
        Problem::internal()
    }
}

/// Returns the problem for a failed revision check. `revision` is the current one, or 0 if the product does
/// not exist.
pub(crate) fn revision_mismatch(revision: u64) -> Problem {
    let detail = match revision {
        0 => "the product does not exist".to_owned(),
        _ => format!("the product's current revision is {revision}"),
    };
    Problem::new(Code::PreconditionFailed, detail).with_extension(ProblemExtension::Revision(revision))
}

fn too_many_keys() -> Problem {
    Problem::new(
        Code::RateLimited,
        format!(
            "too many idempotency keys are stored for this caller; the limit is {} per buyer and {} per \
             shard for all operators combined",
            limits::KEYS_PER_BUYER,
            limits::OPERATOR_KEYS_PER_SHARD
        ),
    )
    .retry_after(TOO_MANY_KEYS_RETRY_AFTER_SECS)
}

fn sale_not_started(opens_at: LogTime, now: LogTime) -> Problem {
    let retry_after_secs = opens_at.since(now).0.div_ceil(1_000).max(1);
    Problem::new(Code::SaleNotStarted, format!("the sale opens at {}", Timestamp(opens_at)))
        .with_extension(ProblemExtension::OpensAt(opens_at))
        .retry_after(retry_after_secs)
}

fn limit_reached(limit: u32, in_group: bool, reservations: Vec<ReservationId>) -> Problem {
    let scope = if in_group { "this product group" } else { "this product" };
    Problem::new(
        Code::LimitReached,
        format!("the request would exceed the limit of {limit} per buyer for {scope}"),
    )
    .with_extension(ProblemExtension::BuyerLimit { limit, in_group, reservations })
}

fn sold_out(available: u64, may_return: bool) -> Problem {
    let detail = match (available, may_return) {
        (0, false) => "no units are available, and none are held",
        (0, true) => "no units are available, but some are held and may be released",
        _ => "fewer units are available than requested",
    };
    Problem::new(Code::SoldOut, detail).with_extension(ProblemExtension::SoldOut { available, may_return })
}

fn conflict(state: ConflictState) -> Problem {
    let (object, status_name) = match state {
        ConflictState::Product(status) => ("product", status.api_name()),
        ConflictState::Reservation(status) => ("reservation", status.api_name()),
        ConflictState::Order(status) => ("order", status.api_name()),
        ConflictState::PaymentAttemptsExhausted => return too_many_payment_attempts(),
        ConflictState::PaymentModeMismatch(status, payment) => return wrong_payment_mode(status, payment),
        ConflictState::ChargesRequired => {
            let detail = "this product requires `charges` before payment; create a reservation, set them \
                 with PATCH /v1/reservations/{id} and a service token, then pay";
            return conflict_with_status(ReservationStatus::Held, detail);
        }
        ConflictState::BuyerEditsExhausted => {
            let detail = format!(
                "a buyer can change a reservation {} times; the shop must make the change",
                limits::BUYER_EDITS_MAX
            );
            return conflict_with_status(ReservationStatus::Held, detail);
        }
        ConflictState::ChargesSet => {
            let detail = "a buyer cannot change a reservation whose `charges` are set; the shop must make \
                 the change, or set `charges` to null";
            return conflict_with_status(ReservationStatus::Held, detail);
        }
        ConflictState::NoPendingAction(status) => {
            let detail = "only a payment whose status is `requires_action` can be abandoned; retrieve the \
                 reservation and check `payment`";
            return conflict_with_status(status, detail);
        }
        ConflictState::CapturePending(status) => {
            let detail = "units cannot be returned while the order's `capture` is `pending`; retry when it \
                 is `captured`";
            return conflict_with_status(status, detail);
        }
        ConflictState::NoProviderPayment(status) => {
            let detail = "the order has no payment at the payment provider; only an order whose `capture` is \
                 `pending` or `captured` can be synced";
            return conflict_with_status(status, detail);
        }
        ConflictState::BuyerHasOpenHold => {
            return Problem::new(
                Code::Conflict,
                "the buyer has an open hold; cancel it or wait until it ends",
            );
        }
        ConflictState::BuyerHasOpenPayment => {
            return Problem::new(
                Code::Conflict,
                "the buyer has a payment or refund in progress; wait until it ends",
            );
        }
        ConflictState::BuyerCountsAgainstLimit => {
            return Problem::new(
                Code::Conflict,
                "the buyer's orders count against the per-buyer limit of a running sale; list the buyer's orders to \
                 find the product, and retry after its `closes_at`",
            );
        }
        ConflictState::BuyerIsWaiting => {
            return Problem::new(
                Code::Conflict,
                "the buyer is in a queue, on a waitlist or in an undecided draw; remove the place or entry \
                 with DELETE, or wait until it ends",
            );
        }
        ConflictState::LanesWithGroupLimit => {
            return Problem::new(
                Code::Conflict,
                "a group cannot have both `max_per_buyer_in_group` and a product with `lanes` above 1, because the \
                 limit is counted on one shard and includes the orders of archived products; do without the group \
                 limit, or create the new product in another group (the part of its id before the first dot)",
            );
        }
        ConflictState::LanesWithWaitlist => {
            return Problem::new(
                Code::Conflict,
                "a product with `lanes` above 1 cannot have a `waitlist`, because a waitlist offers the units of one \
                 shard; set `waitlist` to false, or use a product with one lane",
            );
        }
        ConflictState::Access(conflict) => return access::conflict(conflict),
        // Only the node's own commands cause this, so clients should never see it.
        ConflictState::ArchiveChanged => {
            return Problem::new(Code::Conflict, "the archive changed during the request; retry it");
        }
        // Only internal transfers between lanes (per-shard shares of a product's stock) cause this, so
        // clients should never see it.
        ConflictState::TransferMismatch { last_number: newest } => {
            let detail = format!("the latest transfer between these two lanes is number {newest}");
            return Problem::new(Code::Conflict, detail);
        }
    };
    let remedy = match state {
        ConflictState::Reservation(ReservationStatus::Paying) => {
            "; wait for the payment to end, abandon 3-D Secure with DELETE /v1/reservations/{id}/payment, or release an external payment"
        }
        ConflictState::Order(OrderStatus::Refunded) => {
            "; to put its units back on sale, use POST /v1/orders/{id}/returns"
        }
        _ => "",
    };
    Problem::new(
        Code::Conflict,
        format!("this operation is not allowed while the {object} is `{status_name}`{remedy}"),
    )
    .with_extension(ProblemExtension::CurrentStatus(status_name))
}

fn conflict_with_status(status: impl ApiEnum, detail: impl Into<Cow<'static, str>>) -> Problem {
    Problem::new(Code::Conflict, detail).with_extension(ProblemExtension::CurrentStatus(status.api_name()))
}

fn wrong_payment_mode(status: ProductStatus, payment: PaymentMode) -> Problem {
    let detail =
        format!("this endpoint does not support products whose `payment` is `{}`", payment.api_name());
    conflict_with_status(status, detail)
}

fn too_many_payment_attempts() -> Problem {
    let detail = format!(
        "this reservation has reached the limit of {} payment attempts, or {} including failed requests to \
         the payment provider; cancel it and create a new one",
        limits::PAYMENT_ATTEMPTS_MAX,
        limits::PAYMENT_ATTEMPTS_HARD_MAX
    );
    conflict_with_status(ReservationStatus::Held, detail)
}

fn stock_committed(held: u64, sold: u64) -> Problem {
    Problem::new(
        Code::StockCommitted,
        format!("the stock cannot be reduced below the units already held ({held}) and sold ({sold})"),
    )
    .with_extension(ProblemExtension::StockCommitted { held, sold })
}

fn invalid(field: Field) -> Problem {
    match field {
        Field::Quantity => Problem::invalid_field("quantity", "an integer from 1 to 1000000"),
        Field::Stock => Problem::invalid_field("stock", "an integer from 0 to 1000000000"),
        Field::Price => Problem::invalid_field("price.amount", "an integer from 0 to 5000000000"),
        Field::MaxPerBuyer => Problem::invalid_field("max_per_buyer", "an integer of at least 1"),
        Field::MaxPerBuyerInGroup => {
            Problem::invalid_field("max_per_buyer_in_group", "an integer of at least 1, or null")
        }
        Field::HoldSeconds => Problem::invalid_field(
            "hold_seconds",
            "an integer from 1 to 86400, or to 1209600 if `payment` is \"external\"",
        ),
        Field::ClosesAt => Problem::invalid_field("closes_at", "a time after `opens_at`, or null"),
        Field::Lanes => Problem::invalid_field("lanes", "an integer from 1 to 64"),
        Field::Delta => Problem::invalid_field(
            "delta",
            "an integer other than 0 that does not raise the stock above 1000000000",
        ),
        Field::Total => Problem::invalid("the total stock, including sold units, must be at most 1000000000"),
        Field::Amount { expected } => Problem::invalid_field(
            "amount",
            &format!(
                "{expected}, the reservation's total, to confirm a payment; or 1 to {expected}, what earlier refunds have left, to refund an order"
            ),
        ),
        Field::Currency => Problem::invalid_field("currency", "the currency of the reservation"),
        Field::Restock => Problem::invalid_field(
            "restock",
            "false unless this refund completes the order's amount and the order has not been restocked",
        ),
        Field::Consumers => Problem::invalid_field("consumer", "one of at most 16 consumers"),
        Field::Sequence => Problem::invalid_field("sequence", "the sequence number of an existing event"),
        Field::Rules => Problem::invalid_field("rules", "a version that every replica supports"),
        Field::PaymentMethod => Problem::invalid_field(
            "payment_method",
            "the payment provider's payment method ID for the card, or null with `confirmation_token`, \
             because this product is paid through the provider",
        ),
        Field::Products => Problem::invalid(format!(
            "this product's shard has reached the limit of {} products",
            limits::PRODUCTS_PER_SHARD
        )),
        Field::Charges => Problem::invalid_field(
            "charges",
            "a list of at most 20 amounts from 0 to 10000000000000, negated for a discount",
        ),
        Field::TotalAmount { total, limits } => invalid_total(total, limits),
        Field::ExpiresAt { latest } => Problem::invalid_field(
            "expires_at",
            &format!("in the future and no later than {}, the end of the longest hold", Timestamp(latest)),
        ),
        Field::Metadata => Problem::invalid(
            "`metadata` would have too many keys or bytes after merging; delete keys by setting them to null",
        ),
        Field::ReturnQuantity { returnable: 0 } => Problem::invalid(
            "`quantity` cannot be returned: all units of this order are already back on sale",
        ),
        Field::ReturnQuantity { returnable } => Problem::invalid_field(
            "quantity",
            &format!("an integer from 1 to {returnable}, the units of this order that are not back on sale"),
        ),
        Field::ProviderCursors => Problem::invalid_field("account", "one of at most 10000 provider accounts"),
        Field::Buyer => Problem::invalid_field("buyer", "the id of a buyer, not the placeholder `[erased]`"),
        Field::Erasures => Problem::invalid_field("buyer", "one of at most 10000000 erased buyers"),
        Field::Register => Problem::invalid_field("nodes", "a cluster layout of at most 256 KiB"),
        Field::Access(field) => access::invalid(field),
    }
}

fn invalid_total(total: i64, limits: Option<AmountLimits>) -> Problem {
    let rule = match limits {
        Some(limits) => format!("the payment provider can only charge {}", describe_amounts(limits)),
        None => "it cannot be negative".to_owned(),
    };
    Problem::invalid(format!("the total would be {total}, but {rule}; change `charges` or `quantity`"))
}

const RETRY_AFTER_SECS: u64 = 1;

impl From<SubmitError> for Problem {
    fn from(error: SubmitError) -> Problem {
        let (code, detail) = match error {
            SubmitError::Overloaded => {
                (Code::Overloaded, "the server is overloaded; the request had no effect")
            }
            SubmitError::Unavailable => {
                (Code::Unavailable, "the shard is temporarily unreachable; the request had no effect")
            }
            SubmitError::OutcomeUnknown => (
                Code::OutcomeUnknown,
                "the request timed out and may have succeeded; retry with the same idempotency key",
            ),
        };
        Problem::new(code, detail).retry_after(RETRY_AFTER_SECS)
    }
}

impl From<ListsUnavailable> for Problem {
    fn from(unavailable: ListsUnavailable) -> Problem {
        tracing::warn!(%unavailable, "failed to read a list");
        Problem::new(
            Code::Unavailable,
            "lists are temporarily unavailable on this node; retry, or use another node",
        )
        .retry_after(RETRY_AFTER_SECS)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retry_after_rounds_up_until_opening() {
        let seconds = |opens_at, now| {
            let problem = sale_not_started(LogTime(opens_at), LogTime(now));
            let response = axum::response::IntoResponse::into_response(problem);
            response.headers()["retry-after"].to_str().map(str::to_owned).ok()
        };
        assert_eq!(seconds(2_001, 1_000).as_deref(), Some("2"));
        assert_eq!(seconds(2_000, 1_000).as_deref(), Some("1"));
        assert_eq!(seconds(1_000, 5_000).as_deref(), Some("1"));
    }
}
