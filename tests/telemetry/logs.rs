//! Tests that request log lines carry the request id, and that no secret is logged at any level.

use reqwest::Method;
use simulator::Account;

use crate::buyer::Buyer;
use cluster::{ADMIN, Bank, Card, Cluster, NODES, Product, Settings};

/// The most verbose log filter for every crate that handles a payment.
const EVERYTHING: &str = "flashsale=trace,gateway=trace,payment=trace,cashier=trace,raft=debug,hyper=trace,\
    hyper_util=trace,hyper_rustls=trace,reqwest=trace,rustls=trace";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn logs_name_requests_and_no_secrets() {
    let mut cluster = Cluster::prepare(Settings { also_logs: Some(EVERYTHING), ..Settings::banked() });
    let bank = Bank::open(&cluster, "").await;
    cluster.begin().await;
    cluster.api.put(&Product::new("shoe", 10).paid_at_the_bank()).await;

    let operator = Buyer::at(&mut cluster, 1, "alice").saying("Authorization", &format!("Bearer {ADMIN}"));
    let paid = operator.saying("X-Request-Id", "cart-77").buys("shoe", Card::GOOD.method).await;
    let alice = Buyer::at(&mut cluster, 2, "alice");
    alice.sees(&paid, |seen| seen["status"] == "paid").await;
    let bob = Buyer::at(&mut cluster, 3, "bob");
    let asked = bob.buys("shoe", Card::ABANDONED.method).await;
    let asked = bob.sees(&asked, |seen| seen["payment"]["next_action"].is_object()).await;
    let (_, made) = bob.ask(Method::GET, "/v1/payment-config", None).await;

    let logs: Vec<String> =
        NODES.map(|node| std::fs::read_to_string(&cluster.node(node).log).expect("read log file")).into();
    let all = logs.concat();
    assert!(logs[0].lines().any(|line| line.contains("path=\"/v1/products/shoe/reservations\"")
        && line.contains(&format!("made=\"{paid}\""))
        && line.ends_with(" request_id=cart-77")));
    assert!(
        logs[2]
            .lines()
            .any(|line| line.contains("request answered") && line.ends_with(&format!(" request_id={made}")))
    );

    let client_secret = &asked["payment"]["next_action"]["use_stripe_sdk"]["client_secret"];
    let client_secret = client_secret.as_str().or(asked["payment"]["next_action"]["client_secret"].as_str());
    let mut secrets = vec![ADMIN.to_owned(), client_secret.expect("action has a client secret").to_owned()];
    for number in 1..=4 {
        let account = Account::numbered(number);
        secrets.extend([bank.secret(&account.id).to_owned(), account.secret_key]);
    }
    secrets.extend([Card::GOOD, Card::ABANDONED].map(|card| card.method.to_owned()));
    for secret in secrets {
        let line = all.lines().find(|line| line.contains(&secret));
        assert_eq!(line, None, "{secret} is in a log");
    }
}
