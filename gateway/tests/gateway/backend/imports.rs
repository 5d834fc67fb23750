//! An import planner that reports what the gateway gave it.

use gateway::backend_api::{ImportOptions, ImportPlanner, ImportPreview, ImportTarget};

use super::FakeBackend;

impl ImportPlanner for FakeBackend {
    fn plan(&self, file: &[u8], _: ImportOptions, target: ImportTarget<'_>) -> Result<ImportPreview, String> {
        let layout = format!("{} bytes, {} products", file.len(), target.existing_products.count());
        Ok(ImportPreview { layout, ..ImportPreview::default() })
    }
}
