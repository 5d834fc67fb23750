//! Tests that a product is refused if its price is outside the range that the payment provider can charge.

use cluster::{ApiRequest, ApiResponse, CardPaymentFixture, Cluster, ProviderApi, TestCard};
use engine::AmountLimits;
use reqwest::Method;
use serde_json::json;

use crate::e2e::payments::client::{ShopClient, assert_refused};

/// Currencies that cover each kind of limit on amounts: a minimum, no minimum, a twelve-digit maximum, and
/// amounts that must be multiples of 10 or 100.
const CURRENCIES: [&str; 10] = ["usd", "gbp", "huf", "thb", "czk", "jpy", "krw", "kwd", "isk", "idr"];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn price_limits_match_provider() {
    let CardPaymentFixture { cluster, payment_simulator, .. } = CardPaymentFixture::start(1, "").await;
    let client = ShopClient { cluster: &cluster };
    let provider_api = ProviderApi::new(&cluster);
    for (currency_index, currency) in CURRENCIES.into_iter().enumerate() {
        let AmountLimits { min, max, step } =
            payment::amount_limits(currency.parse().expect("valid currency code"))
                .expect("currency is supported");
        let highest = (max / step * step).min(engine::limits::UNIT_PRICE_MAX);
        // Rotate through the simulated provider's four accounts to stay below their rate limits.
        let secret_key = simulator::Account::numbered(
            u16::try_from(currency_index % 4 + 1).expect("account number fits in u16"),
        )
        .secret_key;
        for amount in [min - step, min, highest, max + 1] {
            let form = format!("amount={amount}&currency={currency}");
            let intent_response = provider_api.post(&secret_key, "/v1/payment_intents", &form).await;
            let is_valid = (min..=max).contains(&amount);
            assert_eq!(intent_response.status == 200, is_valid, "{amount} {currency}: {intent_response:?}");
            if amount <= engine::limits::UNIT_PRICE_MAX {
                let product_response = put_priced_product(&client, currency, amount, currency).await;
                assert_eq!(
                    product_response.is_success(),
                    is_valid,
                    "{amount} {currency}: {product_response:?}"
                );
            }
        }
    }
    let unknown = put_priced_product(&client, "unknown", 5_000, "xxx").await;
    assert_refused(&unknown, 400, "invalid_request");
    assert!(unknown.str_field("detail").contains("`price.currency`"), "{unknown:?}");
    let free = put_priced_product(&client, "free", 0, "usd").await;
    assert_refused(&free, 400, "invalid_request");
    assert!(free.str_field("detail").contains("`price.amount` must be an integer from 50"), "{free:?}");
    for product in ["unknown", "free"] {
        let request = ApiRequest::get(format!("/v1/products/{product}"));
        assert_refused(&client.send(&request).await, 404, "not_found");
    }
    check_minimum_price_is_payable(&cluster, &client).await;
    payment_simulator.wait_until_settled().await;
    assert!(
        payment_simulator.ledger().iter().any(|intent| intent.captured_amount == 50),
        "the minimum price should be captured"
    );
}

/// Checks that a product at the minimum price can be paid.
async fn check_minimum_price_is_payable(cluster: &Cluster, client: &ShopClient<'_>) {
    let product = put_priced_product(client, "cheapest", 50, "usd").await;
    assert_eq!(product.status, 201, "{product:?}");
    let reservation_response = client.reserve("alice", "cheapest").await;
    assert_eq!(
        client.pay("alice", &reservation_response, "card", TestCard::GOOD.payment_method).await.status,
        202
    );
    client
        .wait_for_reservation("alice", &reservation_response, |reservation| reservation["status"] == "paid")
        .await;
    assert!(cluster.api.fetch_audit(1).await.expect("node responds")["ok"].as_bool().unwrap_or(false));
}

async fn put_priced_product(
    client: &ShopClient<'_>,
    product: &str,
    amount: u64,
    currency: &str,
) -> ApiResponse {
    let price = json!({ "amount": amount, "currency": currency });
    let body = json!({ "name": product, "price": price, "stock": 1, "payment": "provider" });
    let request =
        ApiRequest::new(Method::PUT, format!("/v1/products/{product}")).with_admin_token().body(body);
    client.send(&request).await
}
