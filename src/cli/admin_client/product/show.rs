//! `flashsale product show`: a product, and where it is sold.

use std::time::Duration;

use api_model::{ClusterStatus, ProductJson, SaleShard};
use tokio::time::timeout;

use super::display::format_product_on_shards;
use crate::admin_client::{ApiRequest, ConnectionArgs, Error, product_path};
use crate::output;

/// Allows for a URL that hangs, and for a node that waits for a hanging peer.
const STATUS_WAIT_MAX: Duration = Duration::from_secs(2);

pub(super) async fn run(id: &str, connection: &ConnectionArgs) -> Result<(), Error> {
    let api = connection.api_client()?;
    let read_product = api.call(ApiRequest::get(product_path(id, "")));
    if connection.json {
        output::print_line(read_product.await?.raw_body);
        return Ok(());
    }

    // A token or a listener that serves products may lack the cluster's status, which is no error.
    let read_status = async {
        let response = timeout(STATUS_WAIT_MAX, api.call(ApiRequest::get("/v1/cluster"))).await;
        Ok::<_, Error>(response.ok().and_then(|response| response.ok()?.json::<ClusterStatus>().ok()))
    };
    let (response, status) = tokio::try_join!(read_product, read_status)?;

    let product: ProductJson = response.json()?;
    let shards = match (status, product.id.parse()) {
        (Some(status), Ok(id)) => SaleShard::of_lanes(&id, product.lanes, &status.shards),
        _ => Vec::new(),
    };
    output::print_line(format_product_on_shards(product, &shards));
    Ok(())
}
