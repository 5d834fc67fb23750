//! Tests a cluster with a mock identity provider: its keys across rotation and outages, which signatures the cluster
//! defers, and the buyer ids and mail of its accounts.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use axum::http::StatusCode;
use axum::routing::get;
use axum::{Json, Router};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use cluster::{ApiRequest, ApiResponse, Cluster, ClusterSettings, NODE_IDS, Product, wait_until};
use futures_util::future::join_all;
use http::Method;
use rcgen::{KeyPair, PKCS_ED25519, SigningKey};
use serde_json::{Value, json};

use super::sign_in::{read_mail, wait_for_mail, with_sign_in_by_email};

const TIMEOUT: Duration = Duration::from_secs(30);

struct JwtSigningKey {
    id: &'static str,
    key_pair: KeyPair,
}

impl JwtSigningKey {
    fn generate(id: &'static str) -> JwtSigningKey {
        JwtSigningKey { id, key_pair: KeyPair::generate_for(&PKCS_ED25519).expect("a key") }
    }

    fn sign(&self, claims: &Value) -> String {
        let header = json!({ "alg": "EdDSA", "kid": self.id });
        let message = [&header, claims].map(|part| BASE64.encode(part.to_string())).join(".");
        format!("{message}.{}", BASE64.encode(self.key_pair.sign(message.as_bytes()).expect("a signature")))
    }
}

/// An OpenID Connect provider. It responds with 503 while it publishes no key set.
struct IdentityProvider {
    issuer: String,
    key_set: Arc<Mutex<Option<Value>>>,
}

impl IdentityProvider {
    async fn start() -> IdentityProvider {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let issuer = format!("http://{}/", listener.local_addr().expect("an address"));
        let discovery_document = json!({ "issuer": issuer, "jwks_uri": format!("{issuer}keys") });
        let key_set = Arc::<Mutex<Option<Value>>>::default();
        let served_key_set = Arc::clone(&key_set);
        let keys_handler = async move || {
            served_key_set
                .lock()
                .expect("lock is not poisoned")
                .clone()
                .map(Json)
                .ok_or(StatusCode::SERVICE_UNAVAILABLE)
        };
        let app = Router::new()
            .route("/.well-known/openid-configuration", get(async move || Json(discovery_document)))
            .route("/keys", get(keys_handler));
        tokio::spawn(axum::serve(listener, app).into_future());
        IdentityProvider { issuer, key_set }
    }

    fn publish(&self, key: Option<&JwtSigningKey>) {
        *self.key_set.lock().expect("lock is not poisoned") = key.map(|key| {
            let x = BASE64.encode(key.key_pair.public_key_raw());
            json!({ "keys": [{ "kty": "AKP", "kid": "future" }, { "kty": "OKP", "crv": "Ed25519", "kid": key.id, "x": x }] })
        });
    }

    fn claims(&self, buyer: &str) -> Value {
        json!({ "iss": self.issuer, "aud": "shop", "sub": buyer, "exp": 9_999_999_999_u64 })
    }
}

async fn start_node(provider: &IdentityProvider, key_refresh_interval: &str) -> Cluster {
    let mut cluster = prepare(
        provider,
        key_refresh_interval,
        ClusterSettings { storage_node_count: 1, ..ClusterSettings::light_load() },
    );
    cluster.start_all().await;
    cluster.api.put_product(&Product::new("shoe", 100)).await;
    cluster
}

fn prepare(provider: &IdentityProvider, key_refresh_interval: &str, settings: ClusterSettings) -> Cluster {
    let mut cluster = Cluster::prepare(settings);
    cluster.set_env("FLASHSALE__AUTH__BUYERS", "jwt");
    cluster.set_env("FLASHSALE__AUTH__JWT__DISCOVERY_URL", provider.issuer.trim_end_matches('/'));
    cluster.set_env("FLASHSALE__AUTH__JWT__REFRESH", key_refresh_interval);
    cluster.set_env("FLASHSALE__AUTH__JWT__AUDIENCES", "shop");
    cluster.set_env("FLASHSALE__AUTH__JWT__REQUIRED_CLAIMS", "is_banned != true");
    cluster
}

async fn reserve(cluster: &Cluster, key: &JwtSigningKey, claims: &Value) -> ApiResponse {
    reserve_at(cluster, 1, key, claims).await
}

async fn reserve_at(cluster: &Cluster, node: u64, key: &JwtSigningKey, claims: &Value) -> ApiResponse {
    let request = ApiRequest::post("/v1/products/shoe/reservations")
        .idempotency_key("k")
        .body(json!({ "quantity": 1 }));
    cluster
        .api
        .client
        .send(node, &request.bearer_token(key.sign(claims).leak()))
        .await
        .expect("the node responds")
}

async fn key_fetch_count(cluster: &Cluster, outcome: &str) -> u64 {
    cluster.api.metric_sum(1, "flashsale_jwt_key_fetches_total", outcome).await.expect("metrics")
}

#[tokio::test]
async fn rotated_key_works_on_its_first_request() {
    let (provider, [old, new]) =
        (IdentityProvider::start().await, ["old", "new"].map(JwtSigningKey::generate));
    provider.publish(Some(&old));
    let cluster = start_node(&provider, "1h").await;
    assert_eq!(reserve(&cluster, &old, &provider.claims("anna")).await.status, 201);

    provider.publish(Some(&new));
    let held = reserve(&cluster, &new, &provider.claims("ben")).await;
    assert_eq!(held.status, 201, "{held:?}");
    assert_eq!(key_fetch_count(&cluster, "succeeded").await, 2);
    assert_eq!(
        reserve(&cluster, &old, &provider.claims("anna")).await.status,
        401,
        "the old key is withdrawn"
    );

    for (claim, value) in [("is_banned", json!(true)), ("iss", json!("other")), ("aud", json!("other"))] {
        let mut claims = provider.claims("carla");
        claims[claim] = value;
        let refused = reserve(&cluster, &new, &claims).await;
        assert!(refused.status == 401 && refused.str_field("detail").contains(claim), "{refused:?}");
    }
}

#[tokio::test]
async fn node_starts_without_identity_provider_and_keeps_keys_during_outage() {
    let (provider, [key, unknown]) =
        (IdentityProvider::start().await, ["key", "unknown"].map(JwtSigningKey::generate));
    let mut cluster = start_node(&provider, "1s").await;
    let refused = reserve(&cluster, &key, &provider.claims("anna")).await;
    assert_eq!((refused.status, refused.str_field("code")), (503, "unavailable"));
    cluster.node(1).wait_for_log("cannot fetch the identity provider's keys").await;
    let strict = cluster.run_cli(&[1], "cluster status --check --strict").await;
    assert!(strict.status == 1 && (strict.stdout + &strict.stderr).contains("identity_provider_failing"));

    provider.publish(Some(&key));
    wait_until("the keys are fetched", TIMEOUT, async || key_fetch_count(&cluster, "succeeded").await > 0)
        .await;
    assert_eq!(reserve(&cluster, &key, &provider.claims("anna")).await.status, 201);

    cluster.run_cli(&[1], "cluster status --check --strict").await.assert_success();

    let failure_count = key_fetch_count(&cluster, "failed").await;
    provider.publish(None);
    wait_until("a periodic fetch fails", TIMEOUT, async || {
        key_fetch_count(&cluster, "failed").await > failure_count
    })
    .await;
    assert_eq!(reserve(&cluster, &key, &provider.claims("ben")).await.status, 201);
    assert_eq!(reserve(&cluster, &unknown, &provider.claims("carla")).await.status, 503);
}

#[tokio::test]
async fn nodes_and_gateways_defer_signatures_until_the_sale_has_a_queue() {
    const GATEWAY: u64 = 4;
    let provider = IdentityProvider::start().await;
    let [key, forged, unknown] = ["key", "key", "unknown"].map(JwtSigningKey::generate);
    provider.publish(Some(&key));
    let mut cluster =
        prepare(&provider, "1h", ClusterSettings { gateway_count: 1, ..ClusterSettings::light_load() });
    cluster.set_env("FLASHSALE__AUTH__JWT__DEFER_SIGNATURES", "true");
    cluster.node(3).set_env("FLASHSALE_INJECTED_RULES", 7);
    cluster.start_all().await;
    cluster.api.put_product(&Product::new("gone", 0)).await;
    cluster.api.put_product(&Product::new("shoe", 1)).await;

    // A voter of 0.7.0 could not answer a gateway's call.
    let is_refused = async |node, status| {
        let token = forged.sign(&provider.claims("ben"));
        call_as(&cluster, node, token, "/v1/products/gone/reservations", "k").await.status == status
    };
    wait_until("a storage node defers", TIMEOUT, async || is_refused(1, 409).await).await;
    let product = ApiRequest::get("/v1/products/gone/stock").with_admin_token();
    wait_until("the gateway has the product", TIMEOUT, async || {
        cluster.api.call(GATEWAY, &product).await.is_success()
    })
    .await;
    assert!(is_refused(GATEWAY, 401).await);

    cluster.stop(3).await;
    cluster.node(3).set_env("FLASHSALE_INJECTED_RULES", 8);
    cluster.start_and_wait(&[3]).await;

    let status =
        async |node, key, buyer| reserve_at(&cluster, node, key, &provider.claims(buyer)).await.status;
    wait_until("the unit is held", TIMEOUT, async || status(GATEWAY, &key, "anna").await == 201).await;

    for node in NODE_IDS.into_iter().chain([GATEWAY]) {
        wait_until("the node skips a signature", TIMEOUT, async || {
            status(node, &forged, "ben").await == 409
                && cluster.api.metric_sum(node, "flashsale_jwt_signatures_skipped_total", "").await > Some(0)
        })
        .await;
        let for_winner = reserve_at(&cluster, node, &forged, &provider.claims("anna")).await;
        assert_eq!(for_winner.str_field("code"), "sold_out");
        assert_eq!(status(node, &key, "anna").await, 201, "the winner's retry is replayed");
        assert_eq!(status(node, &unknown, "ben").await, 401);
    }

    let queue = ApiRequest::new(Method::PUT, "/v1/groups/shoe/access").with_admin_token();
    let response = cluster.api.call(1, &queue.body(json!({ "mode": "queue", "max_active": 1 }))).await;
    assert!(response.is_success(), "{response:?}");
    for node in NODE_IDS.into_iter().chain([GATEWAY]) {
        wait_until("the node verifies first", TIMEOUT, async || status(node, &forged, "ben").await == 401)
            .await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn crowd_that_waits_through_a_kill_takes_exactly_the_stock() {
    const STOCK: usize = 5;
    let provider = IdentityProvider::start().await;
    let [key, forged] = ["key", "key"].map(JwtSigningKey::generate);
    provider.publish(Some(&key));
    let mut cluster = prepare(&provider, "1h", ClusterSettings::light_load());
    cluster.set_env("FLASHSALE__AUTH__JWT__DEFER_SIGNATURES", "true");
    cluster.start_all().await;
    cluster.api.put_product(&Product::new("shoe", STOCK as u64)).await;
    for node in NODE_IDS {
        let is_ready = async || {
            reserve_at(&cluster, node, &forged, &provider.claims("ben")).await.status == 401
                && cluster
                    .api
                    .call(node, &ApiRequest::get("/v1/products/shoe").with_admin_token())
                    .await
                    .is_success()
        };
        wait_until("the node has the keys and the product", TIMEOUT, is_ready).await;
    }

    // Without a quorum, no attempt can end before all have arrived.
    cluster.kill(&[2, 3]);
    let requests = Vec::from_iter((0..80).map(|number| {
        let signer = if number % 2 == 0 { &forged } else { &key };
        let token = signer.sign(&provider.claims(&format!("buyer-{}", number / 2)));
        ApiRequest::post(HOLDS).idempotency_key("k").body(json!({ "quantity": 1 })).bearer_token(token.leak())
    }));
    let api = cluster.api.clone();
    let crowd = join_all(requests.iter().map(async |request| {
        loop {
            let status = api.call(1, request).await.status;
            if status < 500 {
                return status;
            }
        }
    }));
    let (statuses, ()) = tokio::join!(crowd, async {
        let waits = async || api.metric_sum(1, "flashsale_jwt_attempts_waited_total", "").await > Some(20);
        wait_until("attempts wait", TIMEOUT, waits).await;
        cluster.start_and_wait(&[2]).await;
    });

    let count = |first, status| statuses[first..].iter().step_by(2).filter(|&&it| it == status).count();
    assert_eq!((count(1, 201), count(1, 409)), (STOCK, 40 - STOCK), "{statuses:?}");
    assert_eq!(count(0, 401) + count(0, 409), 40, "{statuses:?}");
}

async fn call_as(cluster: &Cluster, node: u64, token: String, path: &str, key: &str) -> ApiResponse {
    let body = if path.ends_with("queue") { json!({}) } else { json!({ "quantity": 1 }) };
    cluster
        .api
        .call(node, &ApiRequest::post(path).idempotency_key(key).body(body).bearer_token(token.leak()))
        .await
}

fn verified_token(provider: &IdentityProvider, key: &JwtSigningKey, name: &str) -> String {
    let mut claims = provider.claims(name);
    claims["email"] = json!(format!("{name}@example.org"));
    claims["email_verified"] = json!(true);
    key.sign(&claims)
}

/// Starts three nodes with mail, but without sign-in by email. Node 3 knows only `rules`.
async fn start_with_mail(provider: &IdentityProvider, rules: u16, buyer_id: &str) -> Cluster {
    let mut cluster = prepare(provider, "1h", ClusterSettings::light_load());
    let config = std::fs::read_to_string(cluster.config_path()).expect("a file");
    std::fs::write(cluster.config_path(), with_sign_in_by_email(&config)).expect("file is written");
    cluster.set_env("FLASHSALE__AUTH__EMAIL__ENABLED", "false");
    cluster.set_env("FLASHSALE__AUTH__JWT__BUYER_ID", buyer_id);
    cluster.node(3).set_env("FLASHSALE_INJECTED_RULES", rules);

    cluster.start_all().await;
    cluster.api.put_product(&Product::new("shoe", 100)).await;
    cluster
}

const HOLDS: &str = "/v1/products/shoe/reservations";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn turn_is_mailed_to_the_verified_address_and_a_rolling_restart_gives_no_second_limit() {
    let provider = IdentityProvider::start().await;
    let key = JwtSigningKey::generate("key");
    provider.publish(Some(&key));
    let token = |name| verified_token(&provider, &key, name);
    let mut cluster = start_with_mail(&provider, engine::MAX_STATE_MACHINE_VERSION, "sub").await;

    let queue = ApiRequest::new(Method::PUT, "/v1/groups/shoe/access").with_admin_token();
    assert!(cluster.api.call(1, &queue.body(json!({ "mode": "queue", "max_active": 5 }))).await.is_success());
    let join = "/v1/groups/shoe/queue";
    assert_eq!(call_as(&cluster, 2, token("anna"), join, "k").await.status, 200);
    let mail = wait_for_mail(&cluster, &["To: anna@example.org", "your turn"]).await;
    assert!(mail.contains("use your shop account") && !mail.contains("#token="), "{mail}");

    let sign_in = ApiRequest::post("/v1/sign-in").body(json!({ "email": "anna@example.org" }));
    for node in NODE_IDS {
        cluster.stop(node).await;
        cluster.node(node).set_env("FLASHSALE__AUTH__EMAIL__ENABLED", "true");
        cluster.node(node).set_env("FLASHSALE__AUTH__JWT__BUYER_ID", "email");
        cluster.start_and_wait(&[node]).await;

        if node == 1 {
            assert_eq!(call_as(&cluster, 1, token("anna"), HOLDS, "k").await.str_field("buyer_id"), "anna");
            assert_eq!(call_as(&cluster, 1, token("ben"), join, "k").await.status, 200);
            assert_eq!(call_as(&cluster, 2, token("ben"), join, "other").await.status, 200);
            let refused = cluster.api.client.send(1, &sign_in).await.expect("a response");
            assert!(refused.status == 503 && refused.str_field("detail").contains("buyer_id"), "{refused:?}");
        }
    }
    let access = cluster.api.call(1, &ApiRequest::get("/v1/groups/shoe/access").with_admin_token()).await;
    assert_eq!(access.body["queue"]["admitted_total"], 2);

    let started = cluster.api.call(1, &sign_in).await;
    let id = started.str_field("sign_in_id");
    let [code, _] = read_mail(&cluster, id).await;
    let verify = ApiRequest::post("/v1/sign-in/verify").body(json!({ "sign_in_id": id, "code": code }));
    let mailed_token = cluster.api.call(1, &verify).await.str_field("token").to_owned();
    assert_eq!(call_as(&cluster, 1, mailed_token, join, "k").await.str_field("reason"), "other_buyer_id");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn addresses_become_ids_only_with_the_rules_that_all_nodes_have() {
    let provider = IdentityProvider::start().await;
    let key = JwtSigningKey::generate("key");
    provider.publish(Some(&key));
    let token = |name| verified_token(&provider, &key, name);
    let rules = engine::Feature::AccountLinks.version();
    let mut cluster = start_with_mail(&provider, rules - 1, "email").await;

    let hold = call_as(&cluster, 1, token("anna"), HOLDS, "k").await;
    assert_eq!(hold.str_field("buyer_id"), "anna");

    cluster.stop(3).await;
    cluster.node(3).set_env("FLASHSALE_INJECTED_RULES", rules);
    cluster.start_and_wait(&[3]).await;
    let sum = u64::from(rules * cluster.shard_count());
    wait_until("the rules are active", TIMEOUT, async || {
        cluster.api.metric_sum(1, "flashsale_rules", "").await == Some(sum)
    })
    .await;

    assert_eq!(call_as(&cluster, 1, token("anna"), HOLDS, "other").await.str_field("code"), "limit_reached");
    assert_eq!(
        call_as(&cluster, 1, token("ben"), HOLDS, "k").await.str_field("buyer_id"),
        "email:ben@example.org"
    );
    let read = ApiRequest::get(format!("/v1/reservations/{}", hold.str_field("id")));
    assert_eq!(cluster.api.call(1, &read.bearer_token(token("anna").leak())).await.status, 200);
}
