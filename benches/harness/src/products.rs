//! Creates products in addition to a new cluster's sample product.

use engine::ProductId;
use serde_json::json;

use crate::server::Server;

/// Maximum number of threads that create products.
const CONCURRENCY: usize = 16;

/// Returns a product id that contains `number` and hashes to `shard`.
pub fn product_id_on_shard(shard: u16, shards: u16, number: usize) -> String {
    let ids = (0_u32..).map(|suffix| format!("product-{number}-{suffix}"));
    let is_on_shard = |id: &String| ProductId::new(id).unwrap().shard(shards).0 == shard;
    ids.into_iter().find(is_on_shard).unwrap()
}

/// Creates the products, each with `units` in stock.
pub fn create_products(cluster: &Server, ids: &[String], units: u32) {
    let client = reqwest::blocking::Client::builder().no_proxy().build().unwrap();
    std::thread::scope(|scope| {
        for chunk in ids.chunks(ids.len().div_ceil(CONCURRENCY)) {
            scope.spawn(|| chunk.iter().for_each(|id| put_product(&client, cluster, id, units)));
        }
    });
}

fn put_product(client: &reqwest::blocking::Client, cluster: &Server, id: &str, units: u32) {
    let product = json!({ "name": id, "price": { "amount": 1_999, "currency": "usd" }, "stock": units });
    let url = format!("http://{}/v1/products/{id}", cluster.addresses[0]);
    let request = client.put(url).bearer_auth(cluster.admin_token()).json(&product);
    request.send().unwrap().error_for_status().unwrap();
}
