//! The PostgreSQL sink against a real server, which each test starts for itself.

mod backfill;
mod delivery;
mod failures;
pub(crate) mod server;
mod shop;
mod tls;
mod writes;

use std::time::Duration;

use shop::Shop;
use sinks::postgres::{Error, Sink};

const WAIT_TIMEOUT: Duration = Duration::from_secs(60);

/// Returns a shop with one product, whose sink has resumed.
async fn open_shop(server: &server::Server) -> (Shop, Sink) {
    let (mut shop, sink) = (Shop::new(0), connect(&server.url()));
    shop.put_product("shoe");
    shop.resume(&sink).await.expect("the sink resumes");
    (shop, sink)
}

fn connect(url: &str) -> Sink {
    Sink::new(&url.parse().expect("a valid URL")).expect("readable certificates")
}

#[track_caller]
fn assert_error<T: std::fmt::Debug>(result: Result<T, Error>, expected: &[&str]) {
    let message = result.expect_err("the call fails").to_string();
    assert!(expected.iter().all(|part| message.contains(part)), "expected {expected:?} in: {message}");
    assert!(!message.contains(server::PASSWORD), "{message}");
}
