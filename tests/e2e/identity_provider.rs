//! Tests that a node fetches its JWT keys from a mock identity provider, across key rotation and outages, and
//! which signatures a cluster defers.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use axum::http::StatusCode;
use axum::routing::get;
use axum::{Json, Router};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use cluster::{ApiRequest, ApiResponse, Cluster, ClusterSettings, NODE_IDS, Product, wait_until};
use http::Method;
use rcgen::{KeyPair, PKCS_ED25519, SigningKey};
use serde_json::{Value, json};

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

    provider.publish(Some(&key));
    wait_until("the keys are fetched", TIMEOUT, async || key_fetch_count(&cluster, "succeeded").await > 0)
        .await;
    assert_eq!(reserve(&cluster, &key, &provider.claims("anna")).await.status, 201);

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
async fn storage_nodes_defer_signatures_until_the_sale_has_a_queue() {
    const GATEWAY: u64 = 4;
    let provider = IdentityProvider::start().await;
    let [key, forged, unknown] = ["key", "key", "unknown"].map(JwtSigningKey::generate);
    provider.publish(Some(&key));
    let mut cluster =
        prepare(&provider, "1h", ClusterSettings { gateway_count: 1, ..ClusterSettings::light_load() });
    cluster.set_env("FLASHSALE__AUTH__JWT__DEFER_SIGNATURES", "true");
    cluster.start_all().await;
    cluster.api.put_product(&Product::new("shoe", 1)).await;

    let status =
        async |node, key, buyer| reserve_at(&cluster, node, key, &provider.claims(buyer)).await.status;
    wait_until("the unit is held", TIMEOUT, async || status(GATEWAY, &key, "anna").await == 201).await;
    assert_eq!(status(GATEWAY, &forged, "ben").await, 401);

    for node in NODE_IDS {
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
    for node in NODE_IDS {
        wait_until("the node verifies first", TIMEOUT, async || status(node, &forged, "ben").await == 401)
            .await;
    }
}
