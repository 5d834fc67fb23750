//! Reads all orders of a product.

use super::Error;
use crate::client::{Api, Call, List, Order};

/// Fetches every page of a product's orders.
pub(crate) async fn list_all(api: &Api, product: &str) -> Result<Vec<Order>, Error> {
    let mut orders = Vec::new();
    let mut after = None;
    loop {
        let call = Call::get(format!("/v1/products/{product}/orders")).query("limit", Some("100"));
        let page: List<Order> = api.call(call.query("after", after)).await?.json()?;
        orders.extend(page.data);
        match page.next_cursor.filter(|_| page.has_more) {
            Some(cursor) => after = Some(cursor),
            None => return Ok(orders),
        }
    }
}
