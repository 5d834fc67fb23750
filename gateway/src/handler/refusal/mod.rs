//! Converts backend failures to HTTP error responses. The backend fails if a shard's state machine rejects
//! the request ([`Refusal`]), if it is overloaded or unavailable, or if the outcome is unknown.

mod access;
mod carts_and_codes;
mod conflicts;
mod invalid_fields;

use engine::{Refusal, ReservationId, ShardResponse, UnixMillis, limits};

pub(crate) use self::conflicts::SIGN_IN_TOTAL_LIMIT;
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
            Refusal::Invalid(field) => invalid_fields::invalid_field_problem(field),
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
            Refusal::Conflict(status) => conflicts::conflict_problem(status),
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
