//! The [`Problem`] type and its conversion to an HTTP response.

use std::borrow::Cow;
use std::cell::RefCell;
use std::sync::Arc;

use api_model::ImportColumn;
use axum::body::Body;
use axum::http::{HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use engine::{ProductId, ReservationId, SubmitError, UnixMillis};
use serde::ser::{Serialize, SerializeMap, Serializer};

use super::code::ErrorCode;
use crate::http::captcha_verifier::CaptchaVerifier;
use crate::http::header::number_value;
use crate::http::json::{SerializeAsString, Timestamp, to_json_bytes};
use crate::http::limits::RateLimitPolicy;

/// An API error in the problem details format (RFC 9457).
#[derive(Clone, Debug)]
pub(crate) struct Problem {
    code: ErrorCode,
    status: StatusCode,
    detail: Cow<'static, str>,
    extension: ProblemExtension,
    retry_after_secs: Option<u64>,
    /// The position and product of the cart's line that was refused.
    line: Option<Box<(u8, ProductId)>>,
}

/// Selects the fields to serialize when a problem is one of the results in a batch response.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum ProblemVerbosity {
    /// Omits `type` and `title`, and also `detail` if it only repeats the other fields.
    Compact,
    Full,
}

/// Cache key with all the values that determine the body of a `sold_out` response.
#[derive(Clone, Copy, PartialEq, Eq)]
struct SoldOutKey {
    code: ErrorCode,
    status: StatusCode,
    detail: &'static str,
    available: u64,
    may_become_available: bool,
}

thread_local! {
    /// The most recently serialized `sold_out` body. Once a product sells out, most requests get this body.
    static LAST_SOLD_OUT: RefCell<Option<(SoldOutKey, Bytes)>> = const { RefCell::new(None) };
}

/// The extension members of a problem (RFC 9457, section 3.2).
#[derive(Clone, Debug)]
pub(crate) enum ProblemExtension {
    None,
    OpensAt(UnixMillis),
    /// The per-buyer limit and the active reservations that count towards it.
    BuyerLimit {
        limit: u32,
        is_product_group_limit: bool,
        is_article_limit: bool,
        reservations: Vec<ReservationId>,
    },
    /// The number of available units, and whether reserved units may become available again.
    SoldOut {
        available: u64,
        may_become_available: bool,
    },
    /// The object's status. Serialized as `current_status`, because RFC 9457 uses `status` for the HTTP
    /// status.
    CurrentStatus(&'static str),
    /// The reserved and sold units, when a request tried to reduce the stock below their sum.
    StockCommitted {
        held: u64,
        sold: u64,
    },
    /// The product's current revision.
    CurrentRevision(u64),
    /// The actual number of sold units, when the request expected another number.
    SoldUnits(u64),
    /// The actual total of a payment, when the request expected another total.
    PaymentTotal(u64),
    /// How a product group is sold: `open` (first come, first served), `queue` or `draw`.
    AccessMode(&'static str),
    /// The size limit of a queue, waitlist or draw.
    EntryLimit(u32),
    /// The number of waiting buyers that the refused request would have removed from a queue, waitlist or
    /// draw.
    WaitingBuyers(u64),
    /// The rate limit policy that was exceeded.
    RateLimit(Arc<RateLimitPolicy>),
    /// The name of an exceeded limit that has no `RateLimit` headers, such as the connection limit.
    NamedLimit(&'static str),
    Challenge(BotChallenge),
    /// A name for the cause of an error, and the columns of a file that must be mapped.
    Reason(Box<(String, Vec<ImportColumn>)>),
}

impl Problem {
    /// Creates a problem with the default status of `code`.
    pub(crate) fn new(code: ErrorCode, detail: impl Into<Cow<'static, str>>) -> Problem {
        Problem {
            code,
            status: code.status(),
            detail: detail.into(),
            extension: ProblemExtension::None,
            retry_after_secs: None,
            line: None,
        }
    }

    /// Creates an `invalid_request` problem.
    pub(crate) fn invalid_request(detail: impl Into<Cow<'static, str>>) -> Problem {
        Problem::new(ErrorCode::InvalidRequest, detail)
    }

    /// Creates the problem for an invalid field, parameter or header. `expected` is a noun phrase that
    /// describes its valid values.
    pub(crate) fn invalid_field(name: &str, expected: &str) -> Problem {
        Problem::invalid_request(format!("`{name}` must be {expected}"))
    }

    /// Creates the problem for an object that does not exist or belongs to another buyer.
    pub(crate) fn not_found() -> Problem {
        Problem::new(ErrorCode::NotFound, "the object does not exist, or you do not have access to it")
    }

    /// Creates an `internal_error` problem. The cause belongs in the log and is not sent to the client.
    pub(crate) fn internal() -> Problem {
        Problem::new(ErrorCode::InternalError, "an internal error occurred")
    }

    pub(crate) fn with_status(mut self, status: StatusCode) -> Problem {
        self.status = status;
        self
    }

    pub(crate) fn with_detail(mut self, detail: impl Into<Cow<'static, str>>) -> Problem {
        self.detail = detail.into();
        self
    }

    pub(crate) fn with_extension(mut self, extension: ProblemExtension) -> Problem {
        self.extension = extension;
        self
    }

    pub(crate) fn for_line(self, index: u8, product: ProductId) -> Problem {
        let detail = format!("`lines[{index}]` ({product}): {}", self.detail).into();
        Problem { detail, line: Some(Box::new((index, product))), ..self }
    }

    pub(crate) fn with_retry_after(mut self, seconds: u64) -> Problem {
        self.retry_after_secs = Some(seconds);
        self
    }

    pub(crate) fn with_retry_after_at_least(mut self, seconds: u64) -> Problem {
        self.retry_after_secs = self.retry_after_secs.max(Some(seconds));
        self
    }

    pub(crate) fn http_status(&self) -> StatusCode {
        self.status
    }

    pub(crate) fn code(&self) -> ErrorCode {
        self.code
    }

    pub(crate) fn detail(&self) -> &str {
        &self.detail
    }

    pub(crate) fn has_reason(&self, name: &str) -> bool {
        matches!(&self.extension, ProblemExtension::Reason(reason) if reason.0 == name)
    }

    pub(crate) fn names_limit(&self, name: &str) -> bool {
        matches!(self.extension, ProblemExtension::NamedLimit(limit) if limit == name)
    }

    pub(crate) fn has_current_status(&self) -> bool {
        matches!(self.extension, ProblemExtension::CurrentStatus(_))
    }

    pub(crate) fn expected_amount(&self) -> Option<u64> {
        if let ProblemExtension::PaymentTotal(amount) = self.extension { Some(amount) } else { None }
    }

    /// Serializes the problem, or reuses the cached `sold_out` body. Serialization is not expected to fail;
    /// if it does, the body is empty.
    fn body(&self) -> Bytes {
        let serialize = || {
            let json = to_json_bytes(self);
            debug_assert!(json.is_ok(), "problems always serialize to JSON");
            json.unwrap_or_default()
        };
        let Some(sold_out_key) = self.sold_out_key() else { return serialize() };
        LAST_SOLD_OUT.with_borrow_mut(|cached| match cached {
            Some((key, body)) if *key == sold_out_key => body.clone(),
            _ => cached.insert((sold_out_key, serialize())).1.clone(),
        })
    }

    fn sold_out_key(&self) -> Option<SoldOutKey> {
        // `retry_after_secs` is sent as a header and does not affect the body. A line's `detail` is never borrowed.
        let &Problem { code, status, ref detail, ref extension, retry_after_secs: _, line: _ } = self;
        match (detail, extension) {
            (&Cow::Borrowed(detail), &ProblemExtension::SoldOut { available, may_become_available }) => {
                Some(SoldOutKey { code, status, detail, available, may_become_available })
            }
            _ => None,
        }
    }

    /// Serializes the problem as the result of one reservation or purchase request in a batch.
    pub(crate) fn serialize_as_batch_result<S: Serializer>(
        &self,
        style: ProblemVerbosity,
        serializer: S,
    ) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(None)?;
        map.serialize_entry("status", &self.status.as_u16())?;
        map.serialize_entry("code", self.code.as_str())?;
        if style == ProblemVerbosity::Full {
            map.serialize_entry("type", self.code.docs_page_path())?;
            map.serialize_entry("title", self.code.title())?;
        }

        // With these codes, `detail` says nothing that `code` and the extension members do not already say.
        let is_detail_redundant = matches!(
            self.code,
            ErrorCode::SoldOut
                | ErrorCode::SaleNotStarted
                | ErrorCode::SalePaused
                | ErrorCode::SaleEnded
                | ErrorCode::LimitReached
                | ErrorCode::NotFound
                | ErrorCode::Overloaded
                | ErrorCode::OutcomeUnknown
        );
        if style == ProblemVerbosity::Full || !is_detail_redundant {
            map.serialize_entry("detail", &self.detail)?;
        }

        self.extension.serialize_members(&mut map)?;
        if let Some(seconds) = self.retry_after_secs {
            map.serialize_entry("retry_after", &seconds)?;
        }
        map.end()
    }

    /// Returns a complete HTTP/1.1 response, for rejecting a connection without reading from it.
    pub(crate) fn to_http1_response(&self) -> String {
        // Serializing a problem cannot fail.
        let body = serde_json::to_string(self).unwrap_or_default();
        let status = self.status;
        let secs = self.retry_after_secs.unwrap_or(1);
        let length = body.len();
        format!(
            "HTTP/1.1 {status}\r\ncontent-type: application/problem+json\r\nretry-after: {secs}\r\n\
             connection: close\r\ncontent-length: {length}\r\n\r\n{body}"
        )
    }
}

impl Serialize for Problem {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(None)?;
        map.serialize_entry("type", self.code.docs_page_path())?;
        map.serialize_entry("title", self.code.title())?;
        map.serialize_entry("status", &self.status.as_u16())?;
        map.serialize_entry("detail", &self.detail)?;
        map.serialize_entry("code", self.code.as_str())?;
        self.extension.serialize_members(&mut map)?;
        if let Some((index, product)) = self.line.as_deref() {
            map.serialize_entry("line", index)?;
            map.serialize_entry("product_id", &**product)?;
        }
        map.end()
    }
}

impl ProblemExtension {
    fn serialize_members<M: SerializeMap>(&self, map: &mut M) -> Result<(), M::Error> {
        match self {
            ProblemExtension::None => {}
            ProblemExtension::OpensAt(time) => map.serialize_entry("opens_at", &Timestamp(*time))?,
            ProblemExtension::BuyerLimit {
                limit,
                is_product_group_limit,
                is_article_limit,
                reservations,
            } => {
                map.serialize_entry("limit", limit)?;
                map.serialize_entry("in_group", is_product_group_limit)?;
                if *is_article_limit {
                    map.serialize_entry("in_article", &true)?;
                }
                map.serialize_entry(
                    "reservations",
                    &reservations.iter().map(SerializeAsString).collect::<Vec<_>>(),
                )?;
            }
            ProblemExtension::SoldOut { available, may_become_available } => {
                map.serialize_entry("available", available)?;
                map.serialize_entry("may_return", may_become_available)?;
            }
            ProblemExtension::CurrentStatus(status) => map.serialize_entry("current_status", status)?,
            ProblemExtension::StockCommitted { held, sold } => {
                map.serialize_entry("held", held)?;
                map.serialize_entry("sold", sold)?;
            }
            ProblemExtension::CurrentRevision(revision) => map.serialize_entry("revision", revision)?,
            ProblemExtension::SoldUnits(sold) => map.serialize_entry("sold", sold)?,
            ProblemExtension::PaymentTotal(amount) => map.serialize_entry("amount", amount)?,
            ProblemExtension::AccessMode(mode) => map.serialize_entry("mode", mode)?,
            ProblemExtension::EntryLimit(limit) => map.serialize_entry("limit", limit)?,
            ProblemExtension::WaitingBuyers(waiting) => map.serialize_entry("waiting", waiting)?,
            ProblemExtension::RateLimit(policy) => map.serialize_entry("policy", policy.name())?,
            ProblemExtension::NamedLimit(policy) => map.serialize_entry("policy", policy)?,
            ProblemExtension::Challenge(challenge) => map.serialize_entry("challenge", challenge)?,
            ProblemExtension::Reason(reason) => {
                map.serialize_entry("reason", &reason.0)?;
                if !reason.1.is_empty() {
                    map.serialize_entry("columns", &reason.1)?;
                }
            }
        }
        Ok(())
    }
}

impl IntoResponse for Problem {
    fn into_response(self) -> Response {
        let mut response = Response::new(Body::from(self.body()));
        *response.status_mut() = self.status;
        let headers = response.headers_mut();
        headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/problem+json"));
        headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
        if let Some(seconds) = self.retry_after_secs {
            headers.insert(header::RETRY_AFTER, number_value(seconds));
        }
        if let (ProblemExtension::RateLimit(policy), Some(seconds)) = (&self.extension, self.retry_after_secs)
        {
            policy.append_exhausted(headers, seconds);
        }
        if self.code == ErrorCode::Unauthenticated {
            headers.insert(header::WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"));
        }
        response
    }
}

/// Challenge that the client must complete before retrying.
#[derive(Clone, Debug)]
pub(crate) enum BotChallenge {
    /// An ALTCHA challenge to solve.
    ProofOfWork(Box<altcha::Challenge>),
    /// A token to obtain from the external CAPTCHA service.
    Captcha(Arc<dyn CaptchaVerifier>),
}

impl Serialize for BotChallenge {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            BotChallenge::ProofOfWork(challenge) => challenge.serialize(serializer),
            BotChallenge::Captcha(verifier) => {
                serde_json::json!({ "site_key": verifier.site_key() }).serialize(serializer)
            }
        }
    }
}

pub(crate) const DEFAULT_RETRY_AFTER_SECS: u64 = 1;

impl From<SubmitError> for Problem {
    fn from(error: SubmitError) -> Problem {
        let (code, detail) = match error {
            SubmitError::Overloaded => {
                (ErrorCode::Overloaded, "the server is overloaded; the request had no effect")
            }
            SubmitError::Unavailable => {
                (ErrorCode::Unavailable, "the shard is temporarily unreachable; the request had no effect")
            }
            SubmitError::OutcomeUnknown => (
                ErrorCode::OutcomeUnknown,
                "the request timed out and may have succeeded; retry with the same idempotency key",
            ),
        };
        Problem::new(code, detail).with_retry_after(DEFAULT_RETRY_AFTER_SECS)
    }
}
