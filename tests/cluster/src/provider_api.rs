//! Direct calls to the provider simulator that bypass the cluster, as made by a buyer's browser or from the
//! merchant dashboard.

use reqwest::redirect::Policy;
use serde_json::Value;

use crate::intent::Intent;
use crate::local::Cluster;

/// HTTP client for the provider simulator.
#[derive(Clone, Debug)]
pub struct ProviderApi {
    url: String,
    http: reqwest::Client,
}

/// A response from the provider simulator.
#[derive(Clone, Debug)]
pub struct ProviderApiResponse {
    pub status: u16,
    pub body: Value,
}

impl ProviderApiResponse {
    /// Returns the string at a JSON pointer in the body. Panics if there is none.
    #[track_caller]
    pub fn str_at(&self, pointer: &str) -> &str {
        let value = self.body.pointer(pointer).and_then(Value::as_str);
        value.unwrap_or_else(|| panic!("no string at {pointer} in {self:?}"))
    }

    /// Asserts that the status is 200.
    #[track_caller]
    pub fn assert_ok(self) -> ProviderApiResponse {
        assert_eq!(self.status, 200, "{self:?}");
        self
    }
}

impl ProviderApi {
    /// Creates a client for the cluster's provider simulator.
    pub fn new(cluster: &Cluster) -> ProviderApi {
        let http = reqwest::Client::builder().no_proxy().redirect(Policy::none()).build();
        ProviderApi {
            url: format!("http://{}", cluster.ports.provider()),
            http: http.expect("HTTP client builds"),
        }
    }

    /// Sends a GET request with an API key.
    pub async fn get(&self, key: &str, path: &str) -> ProviderApiResponse {
        self.send(self.http.get(self.url_for(path)).bearer_auth(key)).await
    }

    /// Posts a form with an API key. Browser-facing pages accept any key.
    pub async fn post(&self, key: &str, path: &str, form: &str) -> ProviderApiResponse {
        let request = self.http.post(self.url_for(path)).bearer_auth(key);
        let request = request.header("Content-Type", "application/x-www-form-urlencoded");
        self.send(request.body(form.to_owned())).await
    }

    /// Confirms an intent with another card and captures it, as a merchant could do manually.
    pub async fn confirm_and_capture(&self, intent: &Intent, card: &str) {
        let number: u16 = intent.account.trim_start_matches("acct_1flashsale").parse().expect("a number");
        let key = simulator::Account::numbered(number).secret_key;
        let path = |verb: &str| format!("/v1/payment_intents/{}/{verb}", intent.id);
        let form = format!("payment_method={card}&return_url=https%3A%2F%2Fshop.example");
        self.post(&key, &path("confirm"), &form).await.assert_ok();
        self.post(&key, &path("capture"), "").await.assert_ok();
    }

    fn url_for(&self, path: &str) -> String {
        if path.starts_with("http") { path.to_owned() } else { format!("{}{path}", self.url) }
    }

    async fn send(&self, request: reqwest::RequestBuilder) -> ProviderApiResponse {
        let response = request.send().await.expect("simulator is reachable");
        let status = response.status().as_u16();
        let body = response.bytes().await.expect("complete response body");
        ProviderApiResponse { status, body: serde_json::from_slice(&body).unwrap_or(Value::Null) }
    }
}
