//! Prebuilt HTTP requests that can be resent unchanged.

use super::buyer::Visit;
use super::sale::Sale;
use super::wallet::Card;

/// A serialized HTTP/1.1 request without its `Host` header.
#[derive(Clone, Debug)]
pub(super) struct Errand {
    line: String,
    /// The remaining headers and the body.
    rest: String,
}

impl Errand {
    /// Appends the request to `buffer`, with the given `Host` header.
    pub(super) fn write(&self, host: &str, to: &mut Vec<u8>) {
        for part in [&self.line, "host: ", host, "\r\n", &self.rest] {
            to.extend_from_slice(part.as_bytes());
        }
    }
}

/// Builds requests from the parts that are fixed for a workload.
pub(super) struct Errands {
    attempts: String,
    /// Header lines included in every request.
    headers: String,
}

const JSON: &str = "content-type: application/json\r\n";

impl Errands {
    pub(super) fn of(sale: &Sale) -> Errands {
        let token = sale.token.as_ref();
        let token = token.map(|token| format!("authorization: Bearer {}\r\n", token.expose()));
        Errands {
            attempts: format!("/v1/products/{}/reservations", sale.product),
            headers: token.unwrap_or_default(),
        }
    }

    /// Builds a request. Each line of `headers` must end in CRLF.
    fn errand(&self, method: &str, path: &str, buyer: &str, headers: &str, body: &str) -> Errand {
        let (general, length) = (&self.headers, body.len());
        let line = format!("{method} {path} HTTP/1.1\r\n");
        let rest = format!("{general}buyer-id: {buyer}\r\n{headers}content-length: {length}\r\n\r\n{body}");
        Errand { line, rest }
    }

    /// Builds a reservation attempt for one unit.
    pub(super) fn attempt(&self, visit: Visit, buyer: &str) -> Errand {
        let headers = format!("idempotency-key: {}\r\n{JSON}", visit.key());
        self.errand("POST", &self.attempts, buyer, &headers, "{\"quantity\":1}")
    }

    /// Builds a request that cancels a reservation.
    pub(super) fn cancel(&self, buyer: &str, reservation: &str) -> Errand {
        self.errand("DELETE", &format!("/v1/reservations/{reservation}"), buyer, "", "")
    }

    /// Builds the `number`-th payment request for a reservation.
    pub(super) fn pay(&self, visit: Visit, buyer: &str, reservation: &str, number: u8, card: Card) -> Errand {
        let headers = format!("idempotency-key: pay-{}-{number}\r\n{JSON}", visit.key());
        let method = card.method();
        let body = format!("{{\"payment_method\":\"{method}\",\"return_url\":\"http://localhost/thanks\"}}");
        self.errand("POST", &format!("/v1/reservations/{reservation}/payment"), buyer, &headers, &body)
    }

    /// Builds a request that reads a reservation.
    pub(super) fn look(&self, buyer: &str, reservation: &str) -> Errand {
        self.errand("GET", &format!("/v1/reservations/{reservation}"), buyer, "", "")
    }
}
