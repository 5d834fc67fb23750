//! The state behind the hosted sale page: its HTML, and a short-lived cache of each product group's public
//! data. The page's polls have no rate limit, so the cache must limit each group to a few reads per second,
//! however many buyers poll it.

mod config;

use std::collections::HashMap;
use std::sync::{Arc, PoisonError, RwLock};
use std::time::{Duration, Instant};

use bytes::Bytes;
pub use config::{CaptchaService, CaptchaWidget, ContactDetails, PaymentForm, ShopConfig, ShopProfile};
use engine::access::ModeKind;
use engine::view::ProductView;
use engine::{GroupId, ProductFilter, ProductId, ProductStatus};

use crate::assets::Assets;
use crate::backend::Ports;
use crate::context::Context;
use crate::html::{self, Page};
use crate::json::to_json_bytes;
use crate::port::{Inventory, SubmitError};
use crate::problem::{Code, Problem};
use crate::view::{SaleJson, SaleStockJson};

/// The age at which a cached group is stale, so that the next request refreshes it. The page sets its clock
/// from the cached response, so this is also the maximum error of that clock.
const FRESH_FOR: Duration = Duration::from_millis(100);
const GROUPS_MAX: usize = 1_024;
/// Maximum number of products on a page.
const PRODUCTS_MAX: usize = 500;
/// Maximum number of products to read when looking for a page's products, which exclude archived products.
const PRODUCTS_READ_MAX: usize = 10 * PRODUCTS_MAX;

pub(crate) struct Shop {
    /// `None` if the sale page is off.
    config: Option<ShopConfig>,
    /// The HTML page. It is the same for every group, because its script reads the group from the URL.
    pub(crate) page: Page,
    /// Contains only groups that exist.
    sales: RwLock<HashMap<GroupId, Arc<Sale>>>,
}

/// A group's public response bodies.
pub(crate) struct Sale {
    pub(crate) catalog: Bytes,
    pub(crate) stock: Bytes,
    /// The id and revision of each product in `catalog`.
    revisions: Vec<(ProductId, u64)>,
    read_at: tokio::time::Instant,
}

impl Shop {
    pub(crate) fn new(config: Option<ShopConfig>, assets: &Assets) -> Shop {
        let title = config.as_ref().and_then(|config| config.profile.name.as_deref()).unwrap_or("Sale");
        let csp = config.as_ref().map(ShopConfig::csp).unwrap_or_default();
        Shop { page: html::shell(assets, title, "shop", &csp), config, sales: RwLock::default() }
    }

    /// Returns the settings, or `not_found` if the sale page is off.
    pub(crate) fn config(&self) -> Result<&ShopConfig, Problem> {
        let detail = "the sale page is off; set `shop.enabled = true` in the configuration";
        self.config.as_ref().ok_or_else(|| Problem::not_found().detail(detail))
    }

    /// Returns `not_found` unless the settings give `group` a page.
    pub(crate) fn check_listed(&self, group: &str) -> Result<(), Problem> {
        let groups = self.config()?.groups.as_ref();
        let is_listed =
            groups.is_none_or(|groups| group.parse().is_ok_and(|id: GroupId| groups.contains(&id)));
        if is_listed { Ok(()) } else { Err(no_sale()) }
    }

    fn cached(&self, group: &GroupId) -> Option<Arc<Sale>> {
        self.sales.read().unwrap_or_else(PoisonError::into_inner).get(group).cloned()
    }

    fn store(&self, group: &GroupId, sale: Sale) -> Arc<Sale> {
        let (sale, mut sales) = (Arc::new(sale), self.sales.write().unwrap_or_else(PoisonError::into_inner));
        // Entries expire so soon that choosing which ones to keep would gain nothing.
        if sales.len() >= GROUPS_MAX {
            sales.clear();
        }
        sales.insert(group.clone(), Arc::clone(&sale));
        sale
    }
}

/// Returns the error for a group without a sale page. The error is the same for every cause, so that it does
/// not reveal whether an unlisted group exists.
fn no_sale() -> Problem {
    Problem::not_found().detail(
        "this group has no sale page; it needs a product that is not archived, and an entry in `shop.groups` \
         if that is set",
    )
}

impl Sale {
    fn is_fresh(&self) -> bool {
        self.read_at.elapsed() < FRESH_FOR
    }
}

impl<P: Ports> Context<P> {
    /// Returns the data of a group's page, which can be about a second out of date.
    pub(crate) async fn sale(&self, group: &GroupId, deadline: Instant) -> Result<Arc<Sale>, Problem> {
        // A group whose products are all archived is cached too, because open pages keep polling it.
        let sale = self.cached_sale(group, deadline).await?;
        if sale.revisions.is_empty() { Err(no_sale()) } else { Ok(sale) }
    }

    async fn cached_sale(&self, group: &GroupId, deadline: Instant) -> Result<Arc<Sale>, Problem> {
        if let Some(sale) = self.shop.cached(group).filter(|sale| sale.is_fresh()) {
            return Ok(sale);
        }
        self.shop.check_listed(group)?;
        // Boxed, so that the future of a cache hit stays small.
        let access = Box::pin(self.public_access(group, deadline)).await;
        let is_unknown = |problem: &Problem| problem.code() == Code::NotFound;
        let mode = access.map_err(|problem| if is_unknown(&problem) { no_sale() } else { problem })?.mode;
        // Another request may have read the group during the wait.
        match self.shop.cached(group) {
            Some(sale) if sale.is_fresh() => Ok(sale),
            old => Ok(self.shop.store(group, self.read_sale(group, mode, old.as_deref())?)),
        }
    }

    fn read_sale(&self, group: &GroupId, mode: ModeKind, old: Option<&Sale>) -> Result<Sale, Problem> {
        let products = self.products_on_page(group)?;
        let revisions: Vec<_> =
            products.iter().map(|product| (product.id.clone(), product.revision)).collect();
        // Reuse the serialized catalog if no product has changed. Descriptions can be long, and they rarely
        // change.
        let catalog = match old.filter(|old| old.revisions == revisions) {
            Some(old) => Ok(old.catalog.clone()),
            None => {
                let buyer_auth = self.authenticator.buyer_auth();
                to_json_bytes(&SaleJson::new(group, self.shop.config()?, buyer_auth, &products))
            }
        };
        Ok(Sale {
            catalog: catalog.map_err(|_| Problem::internal())?,
            stock: to_json_bytes(&SaleStockJson::new(mode, &products)).map_err(|_| Problem::internal())?,
            revisions,
            read_at: tokio::time::Instant::now(),
        })
    }

    /// Returns the products of a group that is known to exist.
    fn products_on_page(&self, group: &GroupId) -> Result<Vec<Arc<ProductView>>, Problem> {
        let filter = ProductFilter { sku: None, group: Some(group.clone()) };
        let mut products = self.ports.inventory().products(&filter, None, PRODUCTS_READ_MAX);
        // The leader knows the group, so this node is behind.
        if products.is_empty() {
            return Err(SubmitError::Unavailable.into());
        }
        products.retain(|product| product.status != ProductStatus::Archived);
        products.truncate(PRODUCTS_MAX);
        Ok(products)
    }
}
