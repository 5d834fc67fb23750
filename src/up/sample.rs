//! The sample product of a local cluster.

use serde_json::json;

use super::{Error, LocalCluster};
use crate::client::{self, Call};

pub(super) const ID: &str = "sample";

/// Creates the sample product unless it exists.
pub(super) async fn create(cluster: &LocalCluster) -> Result<(), Error> {
    let api = cluster.api()?;
    let path = format!("/v1/products/{ID}");
    match api.call(Call::get(&path)).await {
        Err(client::Error::Refused { status: 404, .. }) => {}
        found => return Ok(found.map(drop)?),
    }
    let product = json!({
        "name": "A sample", "price": {"amount": 1999, "currency": "usd"}, "stock": 100
    });
    api.call(Call::put(path, product)).await?;
    Ok(())
}

/// Returns a curl command that reserves the sample product.
pub(super) fn curl(cluster: &LocalCluster) -> String {
    let url = cluster.nodes.first().map(super::node::NodeProcess::url).unwrap_or_default();
    let ca = cluster.ca.as_ref().map(|ca| format!("--cacert {} ", ca.display())).unwrap_or_default();
    format!(
        "curl -si {ca}{url}/v1/products/{ID}/reservations -H 'Buyer-Id: alice' -H 'Idempotency-Key: alice-1' \
         -H 'Content-Type: application/json' -d '{{\"quantity\": 1}}'"
    )
}
