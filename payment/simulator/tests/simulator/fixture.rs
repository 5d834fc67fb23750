//! Runs the Stripe simulator in a temporary directory, and provides the requests that many tests send.

use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use simulator::{Account, ApiRateLimits, ClockMode, FaultScript, Options, RunningSimulator, Simulator};
use tempfile::TempDir;

use crate::client::{TestClient, TestResponse};

/// Start time of the virtual clock: 2026-11-01.
pub(crate) const CLOCK_START_MS: i64 = 1_793_491_200_000;

pub(crate) struct SimulatorFixture {
    pub(crate) simulator: RunningSimulator,
    pub(crate) directory: TempDir,
}

/// Returns options with a free port, no rate limits and a virtual clock.
pub(crate) fn test_options(directory: &TempDir) -> Options {
    let connected_account =
        Account { platform_account_id: Some(Account::numbered(1).id), ..Account::numbered(3) };
    Options {
        listen: SocketAddr::from((Ipv4Addr::LOCALHOST, 0)),
        rate_limits: ApiRateLimits { per_account: None, per_endpoint: None },
        clock: ClockMode::Virtual(Some(CLOCK_START_MS)),
        accounts: vec![Account::numbered(1), Account::numbered(2), connected_account],
        ..Options::new(directory.path())
    }
}

impl SimulatorFixture {
    pub(crate) async fn new() -> SimulatorFixture {
        SimulatorFixture::with_options(|_| {}).await
    }

    pub(crate) async fn with_faults(script: &str) -> SimulatorFixture {
        let faults = FaultScript::parse(script).expect("valid fault script");
        SimulatorFixture::with_options(|options| options.faults = faults).await
    }

    pub(crate) async fn with_options(configure: impl FnOnce(&mut Options)) -> SimulatorFixture {
        let directory = tempfile::tempdir().expect("create temp dir");
        let mut options = test_options(&directory);
        configure(&mut options);
        let simulator = Simulator::start(options).await.expect("start simulator");
        SimulatorFixture { simulator, directory }
    }

    /// Shuts the simulator down cleanly, and restarts it at the same address from the data that it has saved.
    pub(crate) async fn restart(self) -> SimulatorFixture {
        let listen_address = self.simulator.address;
        self.simulator.shutdown().await;
        let options = Options { listen: listen_address, ..test_options(&self.directory) };
        let simulator = Simulator::start(options).await.expect("restart simulator");
        SimulatorFixture { simulator, directory: self.directory }
    }

    /// Returns a client with the first account's secret key.
    pub(crate) fn client(&self) -> TestClient {
        self.client_with_key("sk_test_flashsale_0001")
    }

    pub(crate) fn client_with_key(&self, key: &str) -> TestClient {
        TestClient::new(self.simulator.url(), key)
    }

    pub(crate) fn advance_secs(&self, seconds: u64) {
        self.simulator.advance_clock(Duration::from_secs(seconds)).expect("clock is virtual");
    }
}

/// Parameters that create an unconfirmed payment intent for a card, with manual capture.
pub(crate) const INTENT_PARAMS: &[(&str, &str)] = &[
    ("amount", "2000"),
    ("currency", "usd"),
    ("capture_method", "manual"),
    ("payment_method_types[0]", "card"),
];

/// Creates an intent from [`INTENT_PARAMS`] and the `extra_params` parameters.
pub(crate) async fn create_intent(client: &TestClient, extra_params: &[(&str, &str)]) -> TestResponse {
    client.post("/v1/payment_intents", &[INTENT_PARAMS, extra_params].concat()).await
}

pub(crate) async fn intent_status(client: &TestClient, id: &str) -> String {
    client.get_ok(&format!("/v1/payment_intents/{id}")).await.str_at("/status").to_owned()
}

/// Creates and confirms a manual-capture intent with this card.
pub(crate) async fn authorize(client: &TestClient, card: &str) -> TestResponse {
    create_intent(client, &[("payment_method", card), ("confirm", "true")]).await
}

/// Authorizes and captures a payment with this card. Returns the intent id.
pub(crate) async fn authorize_and_capture(client: &TestClient, card: &str) -> String {
    let id = authorize(client, card).await.assert_status(200).id();
    client.post_ok(&format!("/v1/payment_intents/{id}/capture"), &[]).await;
    id
}

/// Returns the types of the events that match a list query, oldest first.
pub(crate) async fn event_types(client: &TestClient, query: &str) -> Vec<String> {
    let page = client.get_ok(&format!("/v1/events?limit=100&{query}")).await;
    let events = page.body["data"].as_array().expect("data is an array");
    events.iter().rev().map(|event| event["type"].as_str().expect("type is a string").to_owned()).collect()
}
