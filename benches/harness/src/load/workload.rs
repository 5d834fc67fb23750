//! The requests that the load generator sends. Each is a template whose ids are overwritten in place.

use std::rc::Rc;
use std::sync::atomic::{AtomicU64, Ordering};

use cluster::raw_request;
use memchr::memmem;

use super::jwt_issuer::TokenIssuer;

/// The width of the number in a buyer id or an idempotency key.
pub(crate) const ID_DIGITS: usize = 12;
/// Placeholders for the numbers in buyer ids and idempotency keys.
const BUYER_PLACEHOLDER: &str = "############";
const KEY_PLACEHOLDER: &str = "%%%%%%%%%%%%";
const CODE_PLACEHOLDER: &str = "@@@@@@@@@@@@";
const TEXT_PLACEHOLDER: &str = "~~~~~~~~~~~~";
const QUOTA_PRODUCT_COUNT: usize = 20;

/// Sequence number that makes buyers and idempotency keys unique.
static NEXT_ID_NUMBER: AtomicU64 = AtomicU64::new(0);

/// What clients send, and how they connect. By default, each request is one attempt to reserve a unit for a
/// new buyer, over plain HTTP with keep-alive. Every attempt has a new idempotency key.
#[derive(Clone, Default)]
pub(crate) struct Workload {
    pub(crate) credentials: Credentials,
    /// The product ids that the clients cycle through. If empty, every attempt uses the id `sample`.
    pub(crate) products: Vec<String>,
    /// Attempts per request to the batch endpoint, or `None` for the non-batch endpoint.
    pub(crate) batch_size: Option<usize>,
    /// Whether a single attempt is a cart of all `products`, which must be in the group `sample`.
    pub(crate) is_cart: bool,
    /// If set, a single attempt has an access code: a number below this one, with [`ID_DIGITS`] digits.
    pub(crate) code_count: Option<u64>,
    /// If not empty, each client repeats one of these requests instead of making attempts.
    pub(crate) fixed_requests: Vec<String>,
    /// Whether each attempt of a batch has its own name and address as metadata.
    pub(crate) has_addresses: bool,
    /// Whether batches have `Prefer: return=minimal`.
    pub(crate) prefers_minimal: bool,
    /// Whether all attempts of a client are by the same buyer.
    pub(crate) repeats_buyer: bool,
    pub(crate) uses_tls: bool,
    /// Whether the clients share a few cleartext HTTP/2 connections, as they do behind a load balancer.
    pub(crate) uses_http2: bool,
    /// Whether each request opens a new connection.
    pub(crate) reconnects: bool,
}

#[derive(Clone, Default)]
pub(crate) enum Credentials {
    /// Only the buyer's id.
    #[default]
    BuyerId,
    /// The buyer's id and the service token.
    ServiceToken,
    /// The buyer's JWT.
    Jwt(Rc<TokenIssuer>),
}

/// The bytes of an HTTP request, and the offsets of the parts that change.
#[derive(Default)]
pub(crate) struct RequestTemplate {
    pub(crate) bytes: Vec<u8>,
    key_offsets: Vec<usize>,
    buyer_offsets: Vec<usize>,
    text_offsets: Vec<usize>,
    token_offset: Option<usize>,
    code_offset: Option<usize>,
}

impl RequestTemplate {
    pub(crate) fn for_client(workload: &Workload, client: usize) -> RequestTemplate {
        match workload.fixed_requests.iter().cycle().nth(client) {
            Some(text) => RequestTemplate { bytes: text.clone().into(), ..RequestTemplate::default() },
            None => RequestTemplate::new(workload, &workload.products_for_client(client)),
        }
    }

    /// Returns a request that is ready to be sent. Its attempts cycle through `products`.
    pub(crate) fn new(workload: &Workload, products: &[&str]) -> RequestTemplate {
        let mut headers = String::new();
        let (token, is_jwt) = match &workload.credentials {
            Credentials::BuyerId => (None, false),
            Credentials::ServiceToken => (Some(cluster::SERVICE_TOKEN.to_owned()), false),
            Credentials::Jwt(issuer) => (Some(issuer.sign_token()), true),
        };
        if let Some(token) = &token {
            headers += &format!("authorization: Bearer {token}\r\n");
        }
        if workload.prefers_minimal {
            headers += "prefer: return=minimal\r\n";
        }
        if workload.reconnects {
            // Make the server close the connection first. Otherwise the client's ports would stay in
            // TIME_WAIT, and the client would run out of ports.
            headers += "connection: close\r\n";
        }
        let (path, body) = if let Some(size) = workload.batch_size {
            let metadata = format!(
                r#","metadata":{{"name":"Ann {TEXT_PLACEHOLDER}","address":"{TEXT_PLACEHOLDER} Market Street, San Francisco"}}"#
            );
            let metadata = if workload.has_addresses { &metadata } else { "" };
            let attempts = products.iter().cycle().take(size).map(|product| {
                format!(
                    r#"{{"product_id":"{product}","buyer_id":"b{BUYER_PLACEHOLDER}","idempotency_key":"k{KEY_PLACEHOLDER}","quantity":1{metadata}}}"#
                )
            });
            let body = format!(r#"{{"attempts":[{}]}}"#, Vec::from_iter(attempts).join(","));
            ("/v1/reservations/batch".to_owned(), body)
        } else {
            if !is_jwt {
                headers += &format!("buyer-id: b{BUYER_PLACEHOLDER}\r\n");
            }
            headers += &format!("idempotency-key: k{KEY_PLACEHOLDER}\r\n");
            if workload.is_cart {
                let lines =
                    workload.products.iter().map(|id| format!(r#"{{"product_id":"{id}","quantity":1}}"#));
                (
                    "/v1/groups/sample/reservations".to_owned(),
                    format!(r#"{{"lines":[{}]}}"#, Vec::from_iter(lines).join(",")),
                )
            } else {
                let code = workload.code_count.map(|_| format!(r#","access_code":"{CODE_PLACEHOLDER}""#));
                (
                    format!("/v1/products/{}/reservations", products[0]),
                    format!(r#"{{"quantity":1{}}}"#, code.unwrap_or_default()),
                )
            }
        };
        let text = raw_request("POST", &path, &headers, &body);
        let [key_offsets, buyer_offsets, text_offsets] =
            [KEY_PLACEHOLDER, BUYER_PLACEHOLDER, TEXT_PLACEHOLDER]
                .map(|placeholder| memmem::find_iter(text.as_bytes(), placeholder).collect());
        let token_offset = token.filter(|_| is_jwt).and_then(|token| text.find(&token));
        let code_offset = text.find(CODE_PLACEHOLDER);
        let mut request = RequestTemplate {
            bytes: text.into_bytes(),
            key_offsets,
            buyer_offsets,
            text_offsets,
            token_offset,
            code_offset,
        };
        request.write_next_ids(true);
        request.write_next_code(workload);
        request
    }

    /// Overwrites the ids and the JWT for the next request. Returns `false` if the JWTs that were signed in
    /// advance are used up.
    pub(crate) fn advance(&mut self, workload: &Workload) -> bool {
        if let (Some(issuer), Some(offset)) = (workload.per_request_token_issuer(), self.token_offset) {
            let Some(token) = issuer.take_presigned() else { return false };
            self.bytes[offset..offset + token.len()].copy_from_slice(token.as_bytes());
        }
        self.write_next_ids(!workload.repeats_buyer);
        self.write_next_code(workload);
        true
    }

    fn write_next_code(&mut self, workload: &Workload) {
        if let Some((offset, count)) = self.code_offset.zip(workload.code_count) {
            // The prime keeps consecutive attempts away from neighbouring records.
            let code = zero_padded_digits(next_id_number() * 7_919 % count);
            self.bytes[offset..offset + ID_DIGITS].copy_from_slice(&code);
        }
    }

    fn write_next_ids(&mut self, should_change_buyers: bool) {
        for (index, &offset) in self.key_offsets.iter().enumerate() {
            let digits = zero_padded_digits(next_id_number());
            self.bytes[offset..offset + ID_DIGITS].copy_from_slice(&digits);
            if should_change_buyers && let Some(&offset) = self.buyer_offsets.get(index) {
                self.bytes[offset..offset + ID_DIGITS].copy_from_slice(&digits);
            }
        }

        for &offset in &self.text_offsets {
            self.bytes[offset..offset + ID_DIGITS].copy_from_slice(&zero_padded_digits(next_id_number()));
        }
    }
}

impl Workload {
    /// Spreads batched attempts over the products of a quota, and gives each a name and an address.
    pub(crate) fn with_quota_and_addresses(self) -> Workload {
        let products = (0..QUOTA_PRODUCT_COUNT).map(|number| format!("sample.{number}")).collect();
        Workload { products, has_addresses: true, ..self }
    }

    /// Returns the product of each attempt in a request of client number `client`. The products are assigned
    /// round-robin: each client starts after the previous client's last product.
    pub(crate) fn products_for_client(&self, client: usize) -> Vec<&str> {
        if self.products.is_empty() {
            return vec!["sample"];
        }
        let attempt_count = self.batch_size.unwrap_or(1);
        self.products
            .iter()
            .map(String::as_str)
            .cycle()
            .skip(client * attempt_count)
            .take(attempt_count)
            .collect()
    }

    /// Returns the issuer if every request needs a new token.
    pub(crate) fn per_request_token_issuer(&self) -> Option<&TokenIssuer> {
        match &self.credentials {
            Credentials::Jwt(issuer) if !self.repeats_buyer => Some(issuer),
            _ => None,
        }
    }
}

/// Counts the reservation attempts that got a given HTTP status, in a single or batch response.
pub(crate) struct StatusCounter {
    status_line: String,
    /// Finds each result with that status in a batch response, where `status` is always a result's first JSON
    /// field. `None` if the workload sends no batches.
    batch_result_finder: Option<memmem::Finder<'static>>,
    attempts_per_request: u64,
}

impl StatusCounter {
    pub(crate) fn new(workload: &Workload, status: u16) -> StatusCounter {
        let finder = |_| memmem::Finder::new(&format!(r#"{{"status":{status},"#)).into_owned();
        let batch_result_finder = workload.batch_size.map(finder);
        let status_line = format!("HTTP/1.1 {}", if batch_result_finder.is_some() { 200 } else { status });
        StatusCounter {
            status_line,
            batch_result_finder,
            attempts_per_request: workload.batch_size.unwrap_or(1) as u64,
        }
    }

    /// Returns the number of attempts with the status, and the number of others.
    pub(crate) fn count(&self, response: &[u8]) -> (u64, u64) {
        let matching = match &self.batch_result_finder {
            _ if !response.starts_with(self.status_line.as_bytes()) => 0,
            Some(finder) => finder.find_iter(response).count() as u64,
            None => 1,
        };
        (matching, self.attempts_per_request.abs_diff(matching))
    }
}

pub(crate) fn next_id_number() -> u64 {
    NEXT_ID_NUMBER.fetch_add(1, Ordering::Relaxed)
}

/// Formats `value` as zero-padded decimal digits.
fn zero_padded_digits(mut value: u64) -> [u8; ID_DIGITS] {
    let mut digits = [b'0'; ID_DIGITS];
    for digit in digits.iter_mut().rev() {
        *digit += (value % 10) as u8;
        value /= 10;
    }
    digits
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use serde_json::Value;

    use super::*;

    fn three_attempt_batch_workload() -> Workload {
        Workload { batch_size: Some(3), ..Workload::default() }
    }

    #[test]
    fn batches_never_repeat_a_buyer_or_key() {
        let (mut request, mut ids) =
            (RequestTemplate::new(&three_attempt_batch_workload(), &["sample"]), HashSet::new());
        for _ in 0..2 {
            let (_, body) = str::from_utf8(&request.bytes).unwrap().split_once("\r\n\r\n").unwrap();
            for attempt in serde_json::from_str::<Value>(body).unwrap()["attempts"].as_array().unwrap() {
                ids.extend(["buyer_id", "idempotency_key"].map(|field| attempt[field].to_string()));
            }
            assert!(request.advance(&three_attempt_batch_workload()));
        }
        assert_eq!(ids.len(), 12);
    }

    #[test]
    fn batches_never_repeat_a_name_or_address() {
        let workload = three_attempt_batch_workload().with_quota_and_addresses();
        let mut request = RequestTemplate::for_client(&workload, 0);
        let mut texts = HashSet::new();

        for _ in 0..2 {
            let (_, body) = str::from_utf8(&request.bytes).unwrap().split_once("\r\n\r\n").unwrap();
            for attempt in serde_json::from_str::<Value>(body).unwrap()["attempts"].as_array().unwrap() {
                texts.extend(["name", "address"].map(|field| attempt["metadata"][field].to_string()));
            }
            assert!(request.advance(&workload));
        }
        assert_eq!(texts.len(), 12);
    }

    #[test]
    fn clients_cycle_through_the_products() {
        let workload = Workload {
            products: ["a", "b", "c", "d"].map(String::from).into(),
            ..three_attempt_batch_workload()
        };
        let request = RequestTemplate::new(&workload, &workload.products_for_client(1));
        let (_, body) = str::from_utf8(&request.bytes).unwrap().split_once("\r\n\r\n").unwrap();
        let body: Value = serde_json::from_str(body).unwrap();
        assert_eq!([0, 1, 2].map(|index| &body["attempts"][index]["product_id"]), ["d", "a", "b"]);
    }

    #[test]
    fn each_token_is_sent_once() {
        let issuer = Rc::new(TokenIssuer::generate());
        issuer.presign(1);
        let token = issuer.take_presigned().unwrap();
        issuer.presign(1);
        let workload = Workload { credentials: Credentials::Jwt(issuer), ..Workload::default() };
        let mut request = RequestTemplate::new(&workload, &["sample"]);
        let sent_token = |request: &RequestTemplate| {
            request.bytes[request.token_offset.unwrap()..][..token.len()].to_vec()
        };
        let first = sent_token(&request);
        assert!(request.advance(&workload));
        assert_ne!(sent_token(&request), first);
        assert!(!request.advance(&workload));
    }

    #[test]
    fn missing_batch_results_and_other_statuses_count_as_mismatches() {
        let counter = StatusCounter::new(&three_attempt_batch_workload(), 409);
        let results = r#"{"results":[{"status":409,"code":"sold_out"},{"status":503,"code":"overloaded"}]}"#;
        assert_eq!(counter.count(format!("HTTP/1.1 200 OK\r\n\r\n{results}").as_bytes()), (1, 2));
        assert_eq!(counter.count(b"HTTP/1.1 409 Conflict\r\n\r\n{\"status\":409,\"code\":\"\"}"), (0, 3));
    }
}
