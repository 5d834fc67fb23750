//! Tests sign-in by email and the mail of a draw on three nodes. Mail goes to an outbox; `web/tests/shop-guide.spec.ts` uses a real server.

use std::fs;
use std::time::Duration;

use cluster::{
    ApiRequest, ApiResponse, Cluster, ClusterSettings, NODE_IDS, Product, TestRandomnessBeacon, wait_until,
    wait_until_some,
};
use http::Method;
use serde_json::json;

const TIMEOUT: Duration = Duration::from_secs(30);

pub(crate) fn with_sign_in_by_email(config: &str) -> String {
    let sections = "buyers = \"jwt\"\n\
        [auth.email]\nenabled = true\nblocked_domains = [\"blocked.example\"]\n\
        [shop]\nurl = \"https://shop.example\"\n\
        [mail]\noutbox = \"outbox\"\nfrom = \"shop@example.org\"\n";
    config.replace("buyers = \"open\"", sections)
}

async fn start(cluster: &Cluster, node: u64, email: &str) -> ApiResponse {
    let request = ApiRequest::post("/v1/sign-in").body(json!({ "email": email }));
    wait_until_some("the sign-in shard responds", TIMEOUT, async || {
        cluster.api.client.send(node, &request).await.ok().filter(|response| response.status < 500)
    })
    .await
}

async fn start_cluster(settings: ClusterSettings) -> Cluster {
    let mut cluster = Cluster::prepare(settings);
    let config = fs::read_to_string(cluster.config_path()).expect("a file");
    fs::write(cluster.config_path(), with_sign_in_by_email(&config)).expect("file is written");
    cluster.start_all().await;
    cluster
}

pub(crate) async fn wait_for_mail(cluster: &Cluster, parts: &[&str]) -> String {
    wait_until_some(&format!("a mail has {parts:?}"), TIMEOUT, async || {
        let files = fs::read_dir(cluster.file_path("outbox")).ok()?.flatten().map(|entry| entry.path());
        let texts = files.filter(|path| path.extension().is_some_and(|extension| extension == "txt"));
        texts
            .filter_map(|path| fs::read_to_string(path).ok())
            .find(|mail| parts.iter().all(|part| mail.contains(part)))
    })
    .await
}

fn rest_of_line(mail: &str, prefix: &str) -> String {
    mail.split_once(prefix).and_then(|(_, rest)| rest.lines().next()).expect(prefix).to_owned()
}

/// Returns a sign-in's code and the secret in its link.
pub(crate) async fn read_mail(cluster: &Cluster, id: &str) -> [String; 2] {
    let mail = wait_for_mail(cluster, &[id]).await;
    [rest_of_line(&mail, "Subject: ")[..8].to_owned(), rest_of_line(&mail, &format!("#sign_in={id}."))]
}

async fn verify(cluster: &Cluster, node: u64, id: &str, code: &str) -> ApiResponse {
    let request = ApiRequest::post("/v1/sign-in/verify").body(json!({ "sign_in_id": id, "code": code }));
    cluster.api.call(node, &request.idempotency_key(format!("from-{node}"))).await
}

pub(crate) async fn wait_for_status(cluster: &Cluster, token: &'static str, status: u16) {
    let request = ApiRequest::get("/v1/orders").bearer_token(token);
    for node in NODE_IDS {
        let has_status =
            async || cluster.api.client.send(node, &request).await.is_ok_and(|it| it.status == status);
        wait_until(&format!("node {node} returns {status}"), TIMEOUT, has_status).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn limits_tokens_and_revocations_hold_on_every_node() {
    let cluster = start_cluster(ClusterSettings::light_load()).await;
    assert_eq!(start(&cluster, 1, "ann@mail.blocked.example").await.status, 403);
    let started = start(&cluster, 1, "A.nn+drop@gmail.com").await;
    let id = started.str_field("sign_in_id");
    let [code, secret] = read_mail(&cluster, id).await;

    // A stranger uses up the address's sign-ins and this one's guesses.
    for (node, status) in [(2, 202), (3, 202), (1, 202), (2, 202), (3, 429)] {
        assert_eq!(start(&cluster, node, "ann@gmail.com").await.status, status);
        assert_eq!(verify(&cluster, node, id, "0").await.status, 401);
    }
    assert_eq!(verify(&cluster, 1, id, &code).await.status, 403);
    let verified = verify(&cluster, 2, id, &secret).await;
    assert_eq!(verified.str_field("buyer_id"), "email:ann@gmail.com");
    assert_eq!(verify(&cluster, 2, id, &secret).await.body, verified.body, "a retry gets the same token");
    assert_eq!(verify(&cluster, 3, id, &secret).await.status, 404, "a link works once");

    let token = verified.str_field("token").to_owned().leak();
    wait_for_status(&cluster, token, 200).await;
    cluster.run_cli(&NODE_IDS, "buyer sign-out-all").await.assert_success();
    wait_for_status(&cluster, token, 401).await;

    let started = start(&cluster, 3, "ann@gmail.com").await;
    let id = started.str_field("sign_in_id");
    let [code, _] = read_mail(&cluster, id).await;
    let token = verify(&cluster, 1, id, &code).await.str_field("token").to_owned().leak();
    wait_for_status(&cluster, token, 200).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn draw_mails_its_winner_and_loser_and_warns_of_a_slow_rate() {
    let randomness_beacon = Some(TestRandomnessBeacon::start());
    let cluster = start_cluster(ClusterSettings { randomness_beacon, ..ClusterSettings::light_load() }).await;
    cluster.api.put_product(&Product::new("cap", 1)).await;
    let set_mode = async |group: &str, body| {
        let request =
            ApiRequest::new(Method::PUT, format!("/v1/groups/{group}/access")).with_admin_token().body(body);
        cluster.api.call(1, &request).await
    };
    let queue =
        set_mode("cap", json!({ "mode": "queue", "max_active": 1_000, "admission_seconds": 60 })).await;
    assert!(queue.str_field("mail_warning").contains("takes 300 seconds"), "{queue:?}");
    cluster.run_cli(&NODE_IDS, "queue admit cap typo@example").await.assert_fails(2, "whole email address");
    cluster.run_cli(&NODE_IDS, "queue admit cap C.at@gmail.com").await.assert_success();
    let place = ApiRequest::get("/v1/groups/cap/queue").with_service_token().buyer("email:cat@gmail.com");
    assert_eq!(cluster.api.call(1, &place).await.str_field("status"), "admitted");
    cluster.run_cli(&NODE_IDS, "queue remove cap cat@gmail.com").await.assert_success();

    // If the machine is too slow to enter in time, the draw is repeated for another product with more time.
    let mut group = String::new();
    for seconds in [3, 10, 40] {
        group = format!("cap-{seconds}");
        cluster.api.put_product(&Product::new(&group, 1)).await;
        let closes_at = jiff::Timestamp::now() + Duration::from_secs(seconds);
        let draw = json!({ "mode": "draw", "closes_at": closes_at.to_string(), "draw_delay_seconds": 1 });
        let opened = set_mode(&group, draw).await;
        assert!(opened.body["mail_warning"].is_null(), "{opened:?}");
        let mut is_entered = opened.is_success();
        for name in ["ann", "ben"] {
            let entry = ApiRequest::post(format!("/v1/groups/{group}/draw/entries")).with_service_token();
            let entry =
                entry.body(json!({ "product_id": group })).buyer(format!("email:{name}@{group}.example"));
            is_entered &= cluster.api.call(1, &entry).await.is_success();
        }
        if is_entered {
            break;
        }
    }

    let recipient = format!("@{group}.example");
    let win = wait_for_mail(&cluster, &["You won", &recipient]).await;
    let loss = wait_for_mail(&cluster, &["not drawn", &recipient]).await;
    assert_ne!(rest_of_line(&win, "To: "), rest_of_line(&loss, "To: "));
    let entry = ApiRequest::get(format!("/v1/groups/{group}/draw/entries"));
    let entry = entry.bearer_token(rest_of_line(&win, "#token=").leak());
    // A node answers from its own replica, and learns the key of the tokens in the background.
    let has_won =
        async || cluster.api.try_fetch_json(2, &entry).await.is_some_and(|it| it["status"] == "won");
    wait_until("the link's token shows the win", TIMEOUT, has_won).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "run by .ci/slow-tests"]
async fn erasure_drops_unsent_mail_and_the_other_buyers_learn_of_a_cancellation() {
    let mut cluster = start_cluster(ClusterSettings::light_load()).await;
    // No mail can be written while the outbox is a file.
    let outbox = cluster.file_path("outbox");
    _ = fs::remove_dir(&outbox);
    fs::write(&outbox, "").expect("file is written");
    let api = cluster.api.clone();
    let free =
        json!({ "name": "Cap", "price": { "amount": 0, "currency": "usd" }, "stock": 3, "payment": "none" });
    let put = ApiRequest::new(Method::PUT, "/v1/products/cap").with_admin_token().body(free);
    assert!(api.call(1, &put).await.is_success());
    let buy = async |name: &str| {
        let request = ApiRequest::post("/v1/products/cap/purchases").with_service_token();
        let request = request.buyer(format!("email:{name}@example.org")).idempotency_key("buy");
        let response = api.call(1, &request.body(json!({ "quantity": 1 }))).await;
        assert!(response.is_success(), "{response:?}");
    };
    buy("ann").await;
    buy("ben").await;
    let erase = ApiRequest::post("/v1/buyers/email:ann@example.org/erase?force=true").with_admin_token();
    assert_eq!(api.call(1, &erase).await.status, 200);

    // The restart ends any attempt that began before the erasure.
    cluster.kill(&NODE_IDS);
    fs::remove_file(&outbox).expect("file is removed");
    cluster.start_all().await;
    wait_for_mail(&cluster, &["To: ben@"]).await;
    // This mail is in a later batch, so Ann's would have come by then.
    buy("cat").await;
    wait_for_mail(&cluster, &["To: cat@"]).await;
    cluster.run_cli(&NODE_IDS, "sale cancel cap --yes").await.assert_success();
    for recipient in ["To: ben@", "To: cat@"] {
        wait_for_mail(&cluster, &[recipient, "cancelled"]).await;
    }
    for file in fs::read_dir(outbox).expect("the outbox").flatten() {
        let mail = fs::read_to_string(file.path()).unwrap_or_default();
        assert!(!mail.contains("ann@"), "{mail}");
    }
}
