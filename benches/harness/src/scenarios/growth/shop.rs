//! Fills one node with everything that can grow.

use std::path::Path;

use cluster::{ApiRequest, Cluster, ClusterSettings};
use futures_util::{StreamExt, stream};
use serde_json::{Value, json};
use uuid::Uuid;

use crate::nodes::{prepare_cluster, production_settings};

const CART_LINE_COUNT: usize = 20;
const CONCURRENT_REQUESTS: usize = 64;

pub(super) struct Shop(Cluster);

pub(super) fn cart_lines() -> String {
    let line = |number| json!({ "product_id": format!("gig.{number}"), "quantity": 1 });
    Value::from_iter((0..CART_LINE_COUNT).map(line)).to_string()
}

fn product(stock: u64, payment: &str) -> Value {
    let amount = if payment == "none" { 0 } else { 100 };
    json!({
        "name": "Ticket", "price": { "amount": amount, "currency": "usd" }, "stock": stock, "payment": payment,
        "max_per_buyer": 100, "hold_seconds": 3_600, "waitlist": true,
    })
}

impl Shop {
    /// The sale `gig` has `size` products with stock, and a tenth as many sold-out ones, each with a waiting buyer. Those and a
    /// cart's products share a quota. Everything else has a multiple of `size` too.
    pub(super) async fn start(binary: &Path, size: usize) -> Shop {
        let settings = ClusterSettings { storage_node_count: 1, shard_count: 1, ..production_settings() };
        let mut cluster = prepare_cluster(binary, settings);
        cluster.start_all().await;
        let shop = Shop(cluster);

        let plenty = product(1_000_000, "external");
        shop.repeat(size, "PUT", "/v1/products/gig.{n}", &plenty).await;
        shop.repeat(size / 10, "PUT", "/v1/products/gig.gone-{n}", &product(0, "external")).await;
        shop.repeat(3 * size, "PUT", "/v1/products/sale-{n}", &plenty).await;
        shop.repeat(size / 10, "POST", "/v1/products/gig.gone-{n}/waitlist", &json!({})).await;

        let in_quota = (0..CART_LINE_COUNT).map(|number| format!("gig.{number}"));
        let in_quota =
            Vec::from_iter(in_quota.chain((0..size / 10).map(|number| format!("gig.gone-{number}"))));
        for (method, path, body) in [
            ("PATCH", "/v1/groups/gig", json!({ "carts": true, "limit_per_article": true })),
            ("PUT", "/v1/groups/gig/quotas/hall", json!({ "capacity": 1_000_000, "products": in_quota })),
            ("PUT", "/v1/products/free", product(1_000_000, "none")),
            ("PATCH", "/v1/groups/free", json!({ "buyers_cancel_free_orders": true })),
            ("PUT", "/v1/products/gone", product(0, "external")),
            ("PUT", "/v1/products/line", plenty.clone()),
            ("PUT", "/v1/products/raffle", plenty),
            ("PUT", "/v1/groups/line/access", json!({ "mode": "queue", "max_active": 1, "paused": true })),
            (
                "PUT",
                "/v1/groups/raffle/access",
                json!({ "mode": "draw", "closes_at": "2100-01-01T00:00:00Z" }),
            ),
        ] {
            shop.call(None, method, path, Some(body)).await;
        }

        let one_unit = json!({ "quantity": 1 });
        shop.repeat(size, "POST", "/v1/products/gig.{n}/reservations", &one_unit).await;
        shop.repeat(4 * size, "POST", "/v1/products/free/purchases", &one_unit).await;
        shop.repeat(2 * size, "POST", "/v1/products/gone/waitlist", &json!({})).await;
        shop.repeat(2 * size, "POST", "/v1/groups/line/queue", &json!({})).await;
        shop.repeat(2 * size, "POST", "/v1/groups/raffle/draw/entries", &json!({ "product_id": "raffle" }))
            .await;
        shop
    }

    /// Replaces `{n}` by each number below `count`. A `POST` is from the buyer of that number.
    async fn repeat(&self, count: usize, method: &str, path: &str, body: &Value) {
        let send = async |number: usize| {
            let buyer = (method == "POST").then(|| format!("crowd-{number}"));
            self.call(
                buyer.as_deref(),
                method,
                &path.replace("{n}", &number.to_string()),
                Some(body.clone()),
            )
            .await;
        };
        stream::iter(0..count).for_each_concurrent(CONCURRENT_REQUESTS, send).await;
    }

    pub(super) async fn call(
        &self,
        buyer: Option<&str>,
        method: &str,
        path: &str,
        body: Option<Value>,
    ) -> Value {
        let mut request =
            ApiRequest::new(method.parse().unwrap(), path).idempotency_key(Uuid::new_v4().to_string());
        request = match buyer {
            Some(buyer) => request.with_service_token().buyer(buyer),
            None => request.with_admin_token(),
        };
        if let Some(body) = body {
            request = request.body(body);
        }

        let response = self.0.api.call(1, &request).await;
        assert!(response.is_success(), "{method} {path}: {response:?}");
        response.body
    }
}
