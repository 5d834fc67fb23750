//! Creates products in addition to a new cluster's sample product.

use engine::{ProductId, ShardId};
use serde_json::json;

use crate::server::Server;

/// Maximum number of threads that create products.
const AT_ONCE: usize = 16;

/// Returns a product id that contains `number` and hashes to `shard`.
pub fn id_on(shard: u16, shards: u16, number: usize) -> String {
    let ids = (0_u32..).map(|try_| format!("product-{number}-{try_}"));
    let is_there = |id: &String| ShardId::of_product(&ProductId::new(id).unwrap(), shards).0 == shard;
    ids.into_iter().find(is_there).unwrap()
}

/// Creates the products, each with `units` in stock.
pub fn put_on_sale(cluster: &Server, ids: &[String], units: u32) {
    let client = reqwest::blocking::Client::builder().no_proxy().build().unwrap();
    std::thread::scope(|scope| {
        for some in ids.chunks(ids.len().div_ceil(AT_ONCE)) {
            scope.spawn(|| some.iter().for_each(|id| put(&client, cluster, id, units)));
        }
    });
}

fn put(client: &reqwest::blocking::Client, cluster: &Server, id: &str, units: u32) {
    let product = json!({ "name": id, "price": { "amount": 1_999, "currency": "usd" }, "stock": units });
    let url = format!("http://{}/v1/products/{id}", cluster.doors[0]);
    let request = client.put(url).bearer_auth(cluster.token()).json(&product);
    request.send().unwrap().error_for_status().unwrap();
}
