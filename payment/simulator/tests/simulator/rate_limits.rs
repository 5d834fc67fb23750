//! Tests the Stripe simulator's rate limits per account and per endpoint.

use simulator::ApiRateLimits;

use crate::fixture::{INTENT_PARAMS, SimulatorFixture};

#[tokio::test]
async fn rate_limit_response_includes_reason() {
    // The limits are in requests per second, and the loops below exceed them.
    let rate_limits = ApiRateLimits { per_account: Some(3), per_endpoint: Some(2) };
    let fixture = SimulatorFixture::with_options(|options| options.rate_limits = rate_limits).await;
    let client = fixture.client().with_idempotency_key("k");
    let mut endpoint_reasons = Vec::new();
    let mut accepted_count = 0;
    for _ in 0..40 {
        let response = client.post("/v1/payment_intents", INTENT_PARAMS).await;
        match response.status {
            200 => accepted_count += 1,
            _ => {
                let response = response.assert_error(429, "rate_limit");
                let reason = response.header("stripe-rate-limited-reason").expect("rate limit reason header");
                endpoint_reasons.push(reason.to_owned());
            }
        }
    }
    assert!(
        accepted_count < 40 && endpoint_reasons.iter().all(|reason| reason == "endpoint-rate"),
        "{endpoint_reasons:?}"
    );
    let mut account_reasons = Vec::new();
    for path in ["/v1/events", "/v1/refunds", "/v1/charges", "/v1/webhook_endpoints"].iter().cycle().take(60)
    {
        let response = client.get(path).await;
        account_reasons.extend(response.header("stripe-rate-limited-reason").map(str::to_owned));
    }
    assert!(account_reasons.contains(&"global-rate".to_owned()), "{account_reasons:?}");
    fixture.client_with_key("sk_test_flashsale_0002").get_ok("/v1/events").await;
}
