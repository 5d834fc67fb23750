//! The title, cause and remedy of each API error code, as shown on the help pages under `/problems/`.

use super::code::ErrorCode;

#[derive(Clone, Copy, Debug)]
pub struct ErrorExplanation {
    /// A short summary, also used as the `title` field of the error response.
    pub title: &'static str,
    /// Conditions that cause the error.
    pub cause: &'static str,
    /// Recommended client action.
    pub remedy: &'static str,
}

const fn explain(title: &'static str, cause: &'static str, remedy: &'static str) -> ErrorExplanation {
    ErrorExplanation { title, cause, remedy }
}

impl ErrorCode {
    pub fn title(self) -> &'static str {
        self.explanation().title
    }

    pub fn explanation(self) -> ErrorExplanation {
        match self {
            ErrorCode::RateLimited => explain(
                "Too many requests",
                "You exceeded a rate limit or the limit on stored idempotency keys. For a rate limit, the \
                 policy field names the limit and the RateLimit headers show your remaining quota.",
                "Wait for the number of seconds in the Retry-After header, then retry with the same \
                 idempotency key.",
            ),
            ErrorCode::Overloaded => explain(
                "Server overloaded",
                "The server is overloaded and rejected the request without processing it. The request had no \
                 effect.",
                "Wait for the number of seconds in the Retry-After header, plus a random delay, then retry \
                 with the same idempotency key.",
            ),
            ErrorCode::InvalidRequest => explain(
                "Invalid request",
                "The path, a header, the query string or the body is invalid. The detail field names the \
                 parameter and its valid values. The status is 405 for an unsupported method, 408 if reading \
                 the body timed out, 413 if the body is too large, and 415 if its content type is not JSON.",
                "Correct the request before you retry. An unchanged request returns the same error.",
            ),
            ErrorCode::IdempotencyKeyMissing => explain(
                "Idempotency key missing",
                "This endpoint requires an Idempotency-Key header, and the request did not include one.",
                "Send an Idempotency-Key header of 1 to 255 visible ASCII characters, such as a UUID. Use a \
                 new key for each operation and the same key for its retries.",
            ),
            ErrorCode::Unauthenticated => explain(
                "Authentication required",
                "The request has no credentials, or the credentials are invalid.",
                "Send your token in the header Authorization: Bearer TOKEN. To act for a buyer, also send \
                 the Buyer-Id header.",
            ),
            ErrorCode::Forbidden => explain(
                "Permission denied",
                "The credentials are valid, but their role does not allow this request or one of its fields.",
                "Use a token with the role that the endpoint requires: viewer has read access, support can \
                 also correct and refund orders, service can act for buyers, and admin has full access.",
            ),
            ErrorCode::NotFound => explain(
                "Not found",
                "The object does not exist, or it belongs to another buyer.",
                "Check the path and the ID. Reservations are retained for 24 hours after they reach a final \
                 status. Orders are retained indefinitely.",
            ),
            ErrorCode::IdempotencyKeyReused => explain(
                "Idempotency key reused",
                "You used this idempotency key within the last 24 hours for a request to the same path with \
                 a different body.",
                "Use a new key for each new request. Reuse a key only to retry an identical request.",
            ),
            ErrorCode::PreconditionFailed => explain(
                "Precondition failed",
                "If-Match, If-None-Match or expected_sold does not match the product, or expected_amount does not \
                 match the total to pay. Nothing was changed.",
                "Retry with the current value, which is in the revision, sold or amount field. Show a \
                 changed total to the buyer first.",
            ),
            ErrorCode::ChallengeRequired => explain(
                "Challenge required",
                "This buyer or IP address recently made an unusually high number of attempts, or the product \
                 requires a challenge for every buyer.",
                "Solve the ALTCHA proof of work from the challenge field in the browser, which takes about a \
                 second. Then resend the request with the solution in the Challenge-Solution header. A \
                 solution is valid on any node for ten minutes, for this attempt only. If the challenge \
                 contains a site_key, send a token from that CAPTCHA service instead.",
            ),
            ErrorCode::NotAdmitted => explain(
                "Not admitted",
                "The product's group is sold through a queue or a draw, as the mode field says. The buyer has \
                 not been admitted, or the admission has ended.",
                "For a queue, join it and retry when the place's status is admitted. For a draw, enter it: a \
                 winner gets a reservation without requesting one.",
            ),
            ErrorCode::AccessCodeRefused => explain(
                "Access code refused",
                "The access code cannot be used. The reason field is unknown, revoked, not_yet_valid, expired or \
                 used_up.",
                "Check the code. A use returns if its hold ends unpaid, so a used-up code may work again.",
            ),
            ErrorCode::SaleNotStarted => explain(
                "Sale not started",
                "The opens_at time of the product or the draw is in the future.",
                "Retry at the time in opens_at. The Retry-After header contains the number of seconds until \
                 then.",
            ),
            ErrorCode::SalePaused => explain(
                "Sale paused",
                "An operator paused the product, or the server froze it after detecting inconsistent stock \
                 counts. A cluster that was restored from a backup can also be paused as a whole.",
                "Retry later. Existing reservations are kept. After a restore, their payments also wait until \
                 the operator runs `flashsale cluster resume`.",
            ),
            ErrorCode::SaleEnded => explain(
                "Sale ended",
                "The product's closes_at time has passed, or the product was archived.",
                "Do not retry. The product is no longer on sale.",
            ),
            ErrorCode::LimitReached => explain(
                "Per-buyer limit reached",
                "The request would exceed the number of units that one buyer can reserve or purchase. The \
                 limit field contains the limit, and reservations lists the buyer's active reservations.",
                "Continue with one of the listed reservations, or cancel it and retry.",
            ),
            ErrorCode::SoldOut => explain(
                "Sold out",
                "Fewer units are available than you requested. The available field contains the number that \
                 remain. may_return is true while other reservations hold units that could be released.",
                "Request fewer units, or retry later if may_return is true.",
            ),
            ErrorCode::Conflict => explain(
                "Status conflict",
                "The object's status, returned in current_status, does not allow this operation. For \
                 example, you cannot cancel a paid reservation or start a payment while another is in \
                 progress.",
                "Retrieve the object and check its status before you retry.",
            ),
            ErrorCode::StockCommitted => explain(
                "Stock already held or sold",
                "The adjustment would reduce the stock below the number of units that are held or sold.",
                "Remove fewer units, or wait for reservations to expire or be cancelled.",
            ),
            ErrorCode::QueueFull => explain(
                "Queue full",
                "The queue, waitlist or draw has reached its size limit, or all those of its shard have. The \
                 limit field contains the limit.",
                "Tell the buyer, and retry after other buyers have left. An operator can raise a queue's \
                 max_waiting up to 2,000,000.",
            ),
            ErrorCode::BuyersWaiting => explain(
                "Buyers are waiting",
                "The change would discard queue places, waitlist entries or draw entries. The waiting field \
                 contains their number. Nothing was changed.",
                "Wait until the buyers are served, or repeat the request with force set to true to discard \
                 them.",
            ),
            ErrorCode::ReservationExpired => explain(
                "Reservation expired",
                "The reservation expired before the request was processed.",
                "Create a new reservation. If you already collected an external payment, refund it.",
            ),
            ErrorCode::EventsMissed => explain(
                "Events missed",
                "Some events after the cursor are no longer retained, or the cursor was issued by a \
                 different cluster, for example before a restore from backup.",
                "Get a new cursor with after=now. Then list the current products, reservations and orders on \
                 the same node, and resume from the new cursor.",
            ),
            ErrorCode::Unavailable => explain(
                "Temporarily unavailable",
                "The shard that stores the product is temporarily unreachable, or the node is shutting down. \
                 The request had no effect.",
                "Wait for the number of seconds in the Retry-After header, then retry on any node with the \
                 same idempotency key.",
            ),
            ErrorCode::OutcomeUnknown => explain(
                "Outcome unknown",
                "The request was sent to the shard that stores the product, but no response arrived before \
                 the deadline. The request may have succeeded.",
                "Retry on any node with the same idempotency key. If the original request succeeded, you \
                 receive its response.",
            ),
            ErrorCode::InternalError => explain(
                "Internal server error",
                "An unexpected error occurred on the server.",
                "Retry with the same idempotency key. If the error persists, give the operator the \
                 X-Request-Id header from the response.",
            ),
            ErrorCode::PaymentDeclined => explain(
                "Payment declined",
                "The payment provider or the card issuer declined the payment. The decline_code field \
                 contains the reason.",
                "While the reservation is held, retry with another card and a new idempotency key. A \
                 reservation allows up to three payment attempts.",
            ),
            ErrorCode::PaymentTimedOut => explain(
                "Payment timed out",
                "The payment was not authorized before pay_by. It has been or is being cancelled, and the \
                 buyer is not charged.",
                "While the reservation is held, retry the payment with a new idempotency key.",
            ),
            ErrorCode::PaymentCancelled => explain(
                "Payment cancelled",
                "The payment was abandoned, or cancelled at the payment provider. The buyer is not charged.",
                "While the reservation is held, retry the payment with a new idempotency key.",
            ),
            ErrorCode::CaptureFailed => explain(
                "Capture failed",
                "The card was authorized and the order was created, but the payment provider rejected the \
                 capture. The order is cancelled, and the buyer is not charged.",
                "Start a new purchase with another card.",
            ),
            ErrorCode::PaymentRequestFailed => explain(
                "Payment request failed",
                "The payment provider refused the request because of the shop's account or a parameter that \
                 the buyer did not enter. The card was not declined, and the buyer is not charged.",
                "Retry later with a new idempotency key; this attempt does not count towards the limit of \
                 three. The operator finds the provider's message in the node's log.",
            ),
        }
    }
}
