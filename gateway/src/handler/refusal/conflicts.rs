//! Error responses for requests that an object's status or settings do not allow.

use std::borrow::Cow;

use api_model::ApiEnum;
use engine::exchange::ExchangeConflict;
use engine::sale::AddressProblem;
use engine::sign_in::SignInConflict;
use engine::view::{OrderStatus, ReservationStatus};
use engine::{ConflictingStatus, PaymentMode, ProductStatus, limits};

use super::{access, carts_and_codes};
use crate::http::problem::code::ErrorCode;
use crate::http::problem::response::{Problem, ProblemExtension};
use crate::http::time;

fn conflict_with_reason(reason: &str, detail: &'static str) -> Problem {
    let reason = ProblemExtension::Reason(Box::new((reason.to_owned(), Vec::new())));
    Problem::new(ErrorCode::Conflict, detail).with_extension(reason)
}

fn exchange_conflict(conflict: ExchangeConflict) -> Problem {
    let detail: Cow<'static, str> = match conflict {
        ExchangeConflict::Lanes => "a product with `lanes` cannot be exchanged atomically; refund it instead".into(),
        ExchangeConflict::UndecidedDraw => "the sale's units belong to its draw; retry when that is done".into(),
        ExchangeConflict::SaleCancelled => "the order's sale was cancelled, so it has nothing to exchange".into(),
        ExchangeConflict::Restored => {
            "sales are paused after a restore, so the stock may be wrong; retry after `flashsale cluster resume`".into()
        }
        ExchangeConflict::BuyerErased => "the order's buyer was erased, so nothing can be sent to them".into(),
        ExchangeConflict::OpenRefund => {
            "a refund of the order is pending or has failed; retry when it has succeeded, or was cleared".into()
        }
        ExchangeConflict::Restocked => {
            "a refund has put the order's units back on sale, so it has none to exchange; refund it again".into()
        }
        ExchangeConflict::Unavailable(status) => {
            format!("the new product's status is `{}`; choose one that can be sold", status.api_name()).into()
        }
        ExchangeConflict::OtherPrice => {
            "the new product has another price, and an exchange moves no money; refund the old units and sell the new \
             ones instead"
                .into()
        }
        ExchangeConflict::TooMany => format!(
            "an order can have {} exchanges and {} lines; refund the units instead",
            limits::EXCHANGES_PER_ORDER,
            limits::CART_LINES_MAX
        )
        .into(),
    };
    Problem::new(ErrorCode::Conflict, detail)
}

pub(super) fn conflict_problem(state: ConflictingStatus) -> Problem {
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
        ConflictingStatus::ChargesOutdated => {
            let detail = "the reservation's `charges` were set for other units or another destination; send `charges` \
                 again in the same request, or null to remove them";
            return conflict_with_reason("charges_outdated", detail);
        }
        ConflictingStatus::PriceRaised => {
            let detail = "the product's price has risen since the reservation, so its `quantity` cannot be raised; \
                 reserve the further units separately";
            return conflict_with_reason("price_raised", detail);
        }
        ConflictingStatus::Exchange(conflict) => return exchange_conflict(conflict),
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
            return conflict_with_reason("group_exists", detail);
        }
        ConflictingStatus::SimilarId => {
            let detail = "another product of this sale has the same id in another letter case; use its spelling to \
                 change it, or choose a different id";
            return conflict_with_reason("similar_id", detail);
        }
        ConflictingStatus::OtherBuyerId => {
            let detail = "this person takes part in the sale under another buyer id; sign in with the account and the address \
                 that they used first, and retry if the nodes are being restarted with another `auth.jwt.buyer_id`";
            return conflict_with_reason("other_buyer_id", detail);
        }
        ConflictingStatus::DraftInDraw => {
            let detail = "buyers have entered this sale's draw, so a product cannot become a draft until it is done; \
                 archive the product to withdraw it";
            return Problem::new(ErrorCode::Conflict, detail);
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
