//! Types for previewing a product import: the API requests that would apply a file of products, such as a
//! spreadsheet, to the cluster.

use std::num::NonZeroU16;

use api_model::ImportColumn;
use async_trait::async_trait;
use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// Reads product files and compares them with the cluster's products.
#[async_trait]
pub trait ImportPlanner: Send + Sync + 'static {
    /// Plans the import of `file`, and returns an [`ImportPreview`] as JSON. Dropping the future stops the work.
    async fn plan(
        &self,
        file: Bytes,
        options: ImportOptions,
        target: ImportTarget,
        products: ProductPages<'_>,
    ) -> Result<Bytes, ImportError>;
}

/// Every existing product as the API returns it, in JSON arrays.
pub type ProductPages<'a> = Box<dyn Iterator<Item = Vec<u8>> + Send + 'a>;

#[derive(Debug, thiserror::Error)]
pub enum ImportError {
    #[error("{}", .0.message)]
    Refused(ImportRefusal),
    #[error("this node cannot run the preview's process ({0}); use `flashsale product import`")]
    Process(#[from] std::io::Error),
}

/// An option is invalid, or the whole file is unreadable or too large.
#[derive(Debug, Default, Deserialize, Serialize)]
pub struct ImportRefusal {
    /// The cause and the remedy.
    pub message: String,
    pub code: Option<String>,
    pub columns: Vec<ImportColumn>,
}

impl From<String> for ImportRefusal {
    fn from(message: String) -> ImportRefusal {
        ImportRefusal { message, ..ImportRefusal::default() }
    }
}

/// The query parameters of an import preview. The planner parses and validates the string values.
#[derive(Debug, Deserialize, Serialize)]
pub struct ImportOptions {
    pub currency: Option<String>,
    pub payment_mode: Option<String>,
    pub default_stock: Option<u64>,
    pub opens_at: Option<String>,
    pub timezone: Option<String>,
    /// What the file's stock column counts: `total` (including sold units) or `on_hand` (without them).
    pub stock_column_meaning: Option<String>,
    pub decimal_separator: Option<String>,
    pub encoding: Option<String>,
    pub sheet: Option<String>,
    /// Each is `HEADER=field`.
    pub mapped_columns: Vec<String>,
    pub ignored_columns: Vec<String>,
    pub locations: Vec<String>,
    pub group: Option<String>,
    pub sku_ids: bool,
    #[serde(default)]
    pub keep_stock: bool,
    #[serde(default)]
    pub only_stock: bool,
}

/// The cluster that an import is planned against.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct ImportTarget {
    pub shard_count: NonZeroU16,
    pub has_payment_provider: bool,
    pub has_carts: bool,
    /// The groups whose draw has closed and is not done, so that their stock, prices and limits cannot change.
    #[serde(default)]
    pub closed_draws: Vec<String>,
}
