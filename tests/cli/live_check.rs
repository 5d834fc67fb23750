//! Tests what `config check --live` and `rehearse --pay` say about right and wrong Stripe setups.

use std::fs;
use std::time::Duration;

use cluster::{
    ApiRequest, CheckoutClient, CliOutput, Cluster, ClusterSettings, Customer, PaymentProviderSimulator,
    Product, ProviderApi, TestCard, wait_until,
};
use serde_json::{Value, json};

const TEST_KEYS: (&str, &str) = ("sk_test_flashsale_0001", "pk_test_flashsale_0001");
const LIVE_KEYS: (&str, &str) = ("sk_live_flashsale_0001", "pk_live_flashsale_0001");

/// One node, which is not started yet, and its simulator.
struct Shop {
    cluster: Cluster,
    simulator: PaymentProviderSimulator,
}

impl Shop {
    async fn prepare() -> Shop {
        let settings = ClusterSettings { storage_node_count: 1, ..ClusterSettings::with_payment_provider() };
        let cluster = Cluster::prepare(settings);
        let simulator = PaymentProviderSimulator::start(&cluster, "").await;
        Shop { cluster, simulator }
    }

    /// Leaves one account in the configuration, with these keys.
    fn set_keys(&self, (secret_key, publishable_key): (&str, &str)) {
        self.edit_payment(|payment| {
            let accounts = payment["account"].as_array_mut().expect("accounts");
            accounts.truncate(1);
            accounts[0]["secret_key"] = secret_key.into();
            accounts[0]["publishable_key"] = publishable_key.into();
        });
    }

    fn edit_payment(&self, edit: impl FnOnce(&mut toml::Value)) {
        let path = self.cluster.config_path();
        let mut config: toml::Table = fs::read_to_string(&path).expect("a file").parse().expect("TOML");
        edit(&mut config["payment"]);
        fs::write(path, config.to_string()).expect("a writable file");
    }

    async fn post(&self, key: &str, path: &str, form: &str) -> Value {
        ProviderApi::new(&self.cluster).post(key, path, form).await.assert_ok().body
    }

    async fn check(&self, options: &str) -> CliOutput {
        self.cluster.run_cli(&[1], &format!("config check --config cluster.toml --live {options}")).await
    }
}

/// Asserts the exit status, and that each text is in the output, whatever the alignment.
#[track_caller]
fn assert_report(output: &CliOutput, status: i32, expected: &[&str]) {
    let text = Vec::from_iter(output.stdout.split_whitespace()).join(" ");
    for part in expected {
        assert!(text.contains(part), "no {part:?} in:\n{}", output.stdout);
    }
    assert_eq!(output.status, status, "{output:?}");
    assert!(
        !text.contains("_flashsale_000") && !text.contains("_secret_"),
        "a secret is in:\n{}",
        output.stdout
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn test_keys_rehearse_every_path_at_the_prices_of_a_sale_and_leave_no_money() {
    let mut shop = Shop::prepare().await;
    shop.set_keys(TEST_KEYS);
    shop.cluster.start_all().await;
    for (id, amount) in [("coat.s", 59_000), ("coat.m", 120_000), ("coat.l", 90_000), ("hat", 7_000)] {
        let price = json!({ "price": { "amount": amount, "currency": "isk" } });
        let product = Product::new(id, 1).with_provider_payment();
        assert!(shop.cluster.api.put_product_with_fields(&product, price).await.is_success());
    }

    let output = shop.check("--sale coat --wait-for-webhook --json").await;
    output.assert_success();
    let account = &output.json()["live"][0];
    assert_eq!((&account["name"], &account["ok"]), (&json!("payment.account.account-1"), &json!(true)));
    let steps = account["steps"].as_array().expect("steps").iter();
    let steps =
        Vec::from_iter(steps.map(|step| format!("{} {}", step["result"], step["name"]).replace('"', "")));
    let expected = "warning mode, ok permissions, ok radar, ok account, ok payment, ok payment, ok confirmation_token, \
                    ok decline, ok three_d_secure, ok partial_refund, ok replayed_key, ok full_refund, \
                    ok publishable_key, ok endpoint, ok webhook, not_checked browser";
    assert_eq!(steps.join(", "), expected, "{account:#}");

    let ledger = shop.simulator.ledger();
    let summary = Vec::from_iter(ledger.iter().map(|intent| (intent.captured_amount, intent.refund_count)));
    assert_eq!(summary, [(59_000, 2), (120_000, 1), (59_000, 1), (0, 0), (0, 0)]);
    assert!(ledger.iter().all(|intent| intent.net_captured_amount() == 0 && !intent.is_uncaptured()));
    shop.cluster.run_cli(&[1], "reconcile --config cluster.toml").await.assert_success();

    shop.check("--sale boot").await.assert_fails(1, "no product that is paid through Stripe");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn wrong_test_keys_are_named_and_optional_permissions_fail_nothing() {
    let shop = Shop::prepare().await;
    let (secret, publishable) = TEST_KEYS;
    let cases: [(_, _, &[&str]); 6] = [
        ((secret, "pk_test_flashsale_0002"), 1, &["FAILED publishable_key: it belongs to another account"]),
        ((secret, "pk_test_mistyped_on_paste"), 1, &["FAILED publishable_key: Stripe does not accept it"]),
        (("sk_test_mistyped_on_paste", publishable), 1, &["FAILED secret_key:", "copy `secret_key` again"]),
        (
            ("rk_test_flashsale_0001.charge_read.event_none", publishable),
            1,
            &["FAILED permissions:", "Charges and Refunds: Write, Events: Read", "not checked payment:"],
        ),
        (
            ("rk_test_flashsale_0001", publishable),
            0,
            &[
                "warning radar: the key may not read reviews (rak_review_read) or early fraud warnings",
                "not checked account:",
                "not checked confirmation_token:",
                "not checked endpoint:",
                "ok full_refund:",
                "ok publishable_key:",
            ],
        ),
        (
            TEST_KEYS,
            0,
            &["warning mode: these are test keys", "not checked webhook:", "not checked browser:"],
        ),
    ];
    for (keys, status, expected) in cases {
        shop.set_keys(keys);
        assert_report(&shop.check("").await, status, expected);
    }
    assert!(shop.simulator.ledger().iter().all(|intent| intent.net_captured_amount() == 0));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_a_definite_answer_fails_a_path() {
    let shop = Shop::prepare().await;
    shop.set_keys(TEST_KEYS);
    let cases: [(&str, _, &[&str]); 6] = [
        ("kind='refuse'\nstep='create'\nparam='currency'", 1, &["FAILED payment:", "sell in a currency"]),
        ("kind='decline'", 1, &["FAILED payment:", "Radar rules", "not checked other_paths:"]),
        ("kind='refuse'\nstep='refund'\ntimes=1", 1, &["FAILED partial_refund:", "ok full_refund:"]),
        ("kind='authenticate'", 0, &["warning payment:", "requires_action"]),
        ("kind='error_before'\nstep='capture'", 0, &["warning payment: cannot capture: Stripe failed"]),
        ("kind='rate_limit'\nstep='confirm'\ntimes=1", 0, &["ok payment:"]),
    ];
    for (fault, status, expected) in cases {
        shop.post(TEST_KEYS.0, "/_simulator/faults", &format!("script=[[fault]]\n{fault}")).await;
        assert_report(&shop.check("").await, status, expected);
    }
    let ledger = shop.simulator.ledger();
    assert!(ledger.iter().all(|intent| intent.net_captured_amount() == 0 && !intent.is_uncaptured()));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn live_keys_create_nothing_and_name_an_inactive_account_or_the_key_of_another() {
    let shop = Shop::prepare().await;
    shop.set_keys(LIVE_KEYS);
    let expected = [
        "ok account:",
        "not checked payment:",
        "not checked publishable_key:",
        "warning endpoint: no webhook endpoint",
    ];
    assert_report(&shop.check("").await, 0, &expected);
    assert!(shop.simulator.ledger().is_empty());

    shop.post(LIVE_KEYS.0, "/v1/payment_intents", "amount=100&currency=usd").await;
    let endpoint = "url=http://127.0.0.1/v1/webhooks/stripe&enabled_events[]=refund.created";
    shop.post(LIVE_KEYS.0, "/v1/webhook_endpoints", endpoint).await;
    let cases: [(_, _, &[&str]); 4] = [
        (
            LIVE_KEYS,
            0,
            &["ok publishable_key:", "lacks events; add payment_intent.amount_capturable_updated"],
        ),
        (
            (LIVE_KEYS.0, "pk_live_flashsale_0002"),
            1,
            &["FAILED publishable_key: it belongs to another account"],
        ),
        (
            ("sk_live_flashsale_0003", "pk_live_flashsale_0003"),
            1,
            &["FAILED account: \"acct_1flashsalelive0003\" cannot make live charges"],
        ),
        (
            ("rk_live_flashsale_0003", "pk_live_flashsale_0003"),
            1,
            &["FAILED account: the account cannot make live charges"],
        ),
    ];
    for (keys, status, expected) in cases {
        shop.set_keys(keys);
        assert_report(&shop.check("").await, status, expected);
    }
    assert_eq!(shop.simulator.ledger().len(), 1);

    // A retired account may be closed.
    shop.set_keys(("sk_live_flashsale_0003", "pk_live_flashsale_0003"));
    shop.edit_payment(|payment| {
        let accounts = payment["account"].as_array_mut().expect("accounts");
        let mut active = accounts[0].clone();
        active["name"] = "active".into();
        active["secret_key"] = LIVE_KEYS.0.into();
        active["publishable_key"] = LIVE_KEYS.1.into();
        accounts[0].as_table_mut().expect("a table").insert("retired".to_owned(), true.into());
        accounts.push(active);
    });
    assert_report(&shop.check("").await, 0, &["ok payment.account.account-1"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn wrong_signing_secret_is_named_for_its_account_alone() {
    let mut shop = Shop::prepare().await;
    shop.edit_payment(|payment| {
        let accounts = payment["account"].as_array_mut().expect("accounts");
        accounts.truncate(2);
        accounts[1]["webhook_secrets"] = vec!["whsec_of_another_endpoint"].into();
    });
    assert_report(
        &shop.check("--wait-for-webhook").await,
        0,
        &["not checked webhook: cannot read the nodes' metrics"],
    );

    // The first account's events of that check are retried now, and are accepted while the second account waits.
    shop.cluster.start_all().await;
    let output = shop.check("--wait-for-webhook 8s").await;
    let expected =
        ["ok payment.account.account-1", "ok webhook:", "FAILED payment.account.account-2: webhook:"];
    assert_report(&output, 1, &expected);
    assert!(output.stdout.contains("signing secret in `webhook_secrets`"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn with_live_keys_the_merchant_causes_the_webhook_and_a_rehearsal_fails() {
    let mut shop = Shop::prepare().await;
    let url = format!("http://{}/v1/webhooks/stripe", shop.cluster.ports.http_address(1));
    let endpoint =
        shop.post(LIVE_KEYS.0, "/v1/webhook_endpoints", &format!("url={url}&enabled_events[]=*")).await;
    shop.set_keys(LIVE_KEYS);
    shop.edit_payment(|payment| {
        payment["account"][0]["webhook_secrets"] =
            vec![endpoint["secret"].as_str().expect("a secret")].into();
    });
    shop.cluster.start_all().await;
    assert_report(
        &shop.check("--wait-for-webhook 1s").await,
        0,
        &["warning webhook: no webhook reached a node"],
    );

    // The sandbox's endpoint has the same URL, and a secret that the nodes no longer know.
    shop.post(TEST_KEYS.0, "/v1/webhook_endpoints", &format!("url={url}&enabled_events[]=*")).await;
    for (key, wait, expected) in
        [(TEST_KEYS.0, "3s", "lists no new event for this key"), (LIVE_KEYS.0, "1m", "ok webhook:")]
    {
        let merchant = async {
            loop {
                shop.post(key, "/v1/payment_intents", "amount=100&currency=usd").await;
            }
        };
        let options = format!("--wait-for-webhook {wait}");
        tokio::select! {
            output = shop.check(&options) => assert_report(&output, 0, &[expected]),
            () = merchant => {}
        }
    }

    shop.cluster.api.put_product(&Product::new("shoe", 2).with_provider_payment()).await;
    let run = shop.cluster.run_cli(&[1], "rehearse --product shoe --rate 2 --duration 1 --pay").await;
    assert_report(
        &run,
        1,
        &["BROKEN good cards pay", "failed with `payment_request_failed`; --pay needs test keys"],
    );
    assert!(run.stdout.ends_with("\nFAIL\n"), "{}", run.stdout);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn refund_of_a_test_order_ends_without_an_alert_after_the_change_to_live_keys() {
    let mut shop = Shop::prepare().await;
    shop.set_keys(TEST_KEYS);
    shop.cluster.start_all().await;
    shop.cluster.api.put_product(&Product::new("shoe", 1).with_provider_payment()).await;
    let customers = vec![Customer::new("shoe", 0, &[TestCard::GOOD])];
    CheckoutClient::new(&shop.cluster).run_all(customers, 1).await;
    let timeout = Duration::from_secs(30);
    shop.cluster.api.wait_for_payment_tasks(&[1], 0, timeout).await;

    shop.cluster.kill(&[1]);
    shop.set_keys(LIVE_KEYS);
    shop.cluster.start_all().await;
    let cli = async |line: String| shop.cluster.run_cli(&[1], &line).await;
    let orders = cli("order list --json".to_owned()).await.json();
    let order = orders["data"][0]["id"].as_str().expect("an order");
    cli(format!("order refund {order} --restock")).await;

    let refunds = ApiRequest::get(format!("/v1/orders/{order}/refunds")).with_admin_token();
    wait_until("the refund fails", timeout, async || {
        shop.cluster.api.call(1, &refunds).await.body["data"][0]["failure_reason"] == "paid_in_test_mode"
    })
    .await;
    shop.cluster.api.wait_for_payment_tasks(&[1], 0, timeout).await;
    assert_eq!(shop.cluster.api.metric_sum(1, "flashsale_payment_request_failures_total", "").await, Some(0));

    cli(format!("order return {order} --quantity 1")).await.assert_success();
    assert_eq!(shop.cluster.api.fetch_stock(1, "shoe").await.expect("a product")["available"], 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "run by .ci/stripe-mock"]
async fn stripe_mock_alone_fails_no_step() {
    let shop = Shop::prepare().await;
    shop.set_keys(("sk_test_123", "pk_test_123"));
    shop.edit_payment(|payment| {
        payment["base_url"] = std::env::var("STRIPE_MOCK_URL").expect("the mock's URL").into()
    });
    assert_report(
        &shop.check("").await,
        0,
        &["ok permissions:", "warning payment: the request was accepted"],
    );
}
