//! A fake planner for product imports. It does not parse the uploaded file. Its preview only states the
//! file's size and the number of existing products, so that tests can check what the gateway passed in.

use async_trait::async_trait;
use bytes::Bytes;
use gateway::ImportPreview;
use gateway::backend_api::{ImportError, ImportOptions, ImportPlanner, ImportTarget, ProductPages};
use serde_json::{Value, json};

use super::FakeBackend;

#[async_trait]
impl ImportPlanner for FakeBackend {
    async fn plan(
        &self,
        file: Bytes,
        _: ImportOptions,
        _: ImportTarget,
        products: ProductPages<'_>,
    ) -> Result<Bytes, ImportError> {
        let products =
            products.flat_map(|page| serde_json::from_slice::<Vec<Value>>(&page).expect("an array"));
        let layout = format!("{} bytes, {} products", file.len(), products.count());
        Ok(json!(ImportPreview { layout, ..ImportPreview::default() }).to_string().into())
    }
}
