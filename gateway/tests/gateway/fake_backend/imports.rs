//! A fake planner for product imports. It does not parse the uploaded file. Its preview only states the
//! file's size and the number of existing products, so that tests can check what the gateway passed in.

use gateway::backend_api::{ImportOptions, ImportPlanner, ImportPreview, ImportTarget};

use super::FakeBackend;

impl ImportPlanner for FakeBackend {
    fn plan(&self, file: &[u8], _: ImportOptions, target: ImportTarget<'_>) -> Result<ImportPreview, String> {
        let layout = format!("{} bytes, {} products", file.len(), target.existing_products.count());
        Ok(ImportPreview { layout, ..ImportPreview::default() })
    }
}
