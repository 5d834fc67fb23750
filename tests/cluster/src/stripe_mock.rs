//! Has Stripe's `stripe-mock` check every request that flashsale sent to a test's simulator, if `.ci/stripe-mock` runs
//! the test. The simulator is our own reading of the API, and would accept a mistake that it shares with the client.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::sync::Mutex;
use std::sync::mpsc::{self, Receiver, Sender};

use bytes::Bytes;
use http::Request;

pub(crate) struct StripeMock {
    address: String,
    requests: Mutex<Receiver<Request<Bytes>>>,
}

impl StripeMock {
    /// Also returns the sender for the simulator's copies.
    pub(crate) fn from_env() -> Option<(StripeMock, Sender<Request<Bytes>>)> {
        let url = std::env::var("STRIPE_MOCK_URL").ok()?;
        let address = url.strip_prefix("http://").expect("STRIPE_MOCK_URL is an http URL").to_owned();
        let (sender, requests) = mpsc::channel();
        Some((StripeMock { address, requests: Mutex::new(requests) }, sender))
    }

    /// Sends the requests so far to the mock. This happens after a test, so that it changes no timing.
    pub(crate) fn assert_accepts_requests(&self) {
        for request in self.requests.lock().expect("no holder panicked").try_iter() {
            let header =
                |name| request.headers().get(name).and_then(|value| value.to_str().ok()).unwrap_or("");
            // The mock knows no publishable keys, and tests send wrong requests of their own.
            if !header("user-agent").starts_with("flashsale/")
                || header("authorization").starts_with("Bearer pk_")
            {
                continue;
            }

            let response = self.send(&request);
            // `config check` leaves out every parameter to try a permission.
            let is_probe = request.method() == "POST"
                && header("idempotency-key").is_empty()
                && request.body().is_empty()
                && response.contains("' is required");
            let is_accepted = response.split(' ').nth(1) == Some("200");
            assert!(is_accepted || is_probe, "stripe-mock refuses {request:?}:\n{response}");
        }
    }

    fn send(&self, request: &Request<Bytes>) -> String {
        // The mock refuses live keys and those with further underscores.
        let mut message = format!(
            "{} {} HTTP/1.0\r\nauthorization: Bearer sk_test_123\r\n",
            request.method(),
            request.uri()
        );
        for (name, value) in request.headers().iter().filter(|(name, _)| *name != "authorization") {
            message += &format!("{name}: {}\r\n", value.to_str().expect("an ASCII header"));
        }
        message += "\r\n";

        let mut stream = TcpStream::connect(&self.address).expect("stripe-mock is running");
        stream
            .write_all(&[message.as_bytes(), request.body()].concat())
            .expect("stripe-mock reads the request");
        let mut response = String::new();
        stream.read_to_string(&mut response).expect("stripe-mock responds");
        response
    }
}
