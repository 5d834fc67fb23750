//! Holds the HTML of the sale page that this server hosts for buyers, and briefly caches each product group's
//! public data. Browsers poll that data without a rate limit, so the cache must limit each group to a few
//! backend reads per second, however many buyers poll it.

mod contact_body;
mod front_page;
mod json;
mod pace;
pub(crate) mod routes;

use std::collections::HashMap;
use std::sync::{Arc, PoisonError, RwLock};
use std::time::{Duration, Instant};

use api_model::PAGE_PRODUCTS_MAX;
use bytes::Bytes;
use engine::view::ProductView;
use engine::{GroupId, ProductFilter, ProductId, ProductStatus};
use json::{SalePageJson, page_stock_json};

use crate::backend_api::SubmitError;
use crate::handler::context::HandlerContext;
use crate::handler::group_status_cache::PublicGroupStatus;
use crate::handler::sale_page_config::{SalePageConfig, no_sale_page_problem};
use crate::http::assets::Assets;
use crate::http::html::{self, ContentSecurityPolicy, HtmlPage, PageHead};
use crate::http::json::to_json_bytes;
use crate::http::problem::{ErrorCode, Problem};

/// The age at which a group's cached data is stale, so that the next request refreshes it. The data includes
/// the server's time, from which the page sets its clock. Caching puts that clock behind by at most this
/// much.
const CACHE_TTL: Duration = Duration::from_millis(100);
const CACHED_GROUPS_MAX: usize = 1_024;
/// Maximum number of products to read for one page. It exceeds `PAGE_PRODUCTS_MAX` because archived products
/// are read and then left out.
const PRODUCTS_READ_MAX: usize = 10 * PAGE_PRODUCTS_MAX;

pub(crate) struct SalePageState {
    /// The HTML of the front page, and of a group that cannot be loaded. Its script reads the group from the URL.
    pub(crate) page: HtmlPage,
    csp: ContentSecurityPolicy,
    front_page: front_page::FrontPageCache,
    crowd: pace::Crowd,
    /// Contains only groups that exist.
    data_by_group: RwLock<HashMap<GroupId, Arc<SalePageData>>>,
}

/// The cached response bodies for one product group's sale page.
pub(crate) struct SalePageData {
    pub(crate) page: HtmlPage,
    sale_revision: u64,
    storefront_revision: u64,
    pub(crate) catalog_json: Bytes,
    stock_json: Bytes,
    poll_after_secs: u64,
    /// The id and revision of each product in `catalog_json`.
    product_revisions: Vec<(ProductId, u64)>,
    /// Whether any product is neither archived nor a draft. Hidden ones count, because the page asks for their code.
    has_products: bool,
    read_at: tokio::time::Instant,
}

impl SalePageState {
    pub(crate) fn new(config: Option<&SalePageConfig>, assets: &Assets) -> SalePageState {
        let title = config.and_then(|config| config.profile.name.as_deref()).unwrap_or("Sale");
        let csp = config.map(SalePageConfig::content_security_policy).unwrap_or_default();
        let language = config.map_or("en", |config| config.messages(None).0);
        SalePageState {
            page: html::render_app_shell(assets, PageHead { title, language, preview: None }, "shop", &csp),
            csp,
            front_page: front_page::FrontPageCache::default(),
            crowd: pace::Crowd::default(),
            data_by_group: RwLock::default(),
        }
    }

    /// Counts a page's poll, and returns the response body.
    pub(crate) fn poll_stock(&self, data: &SalePageData) -> Bytes {
        self.crowd.record_poll(data.poll_after_secs);
        data.stock_json.clone()
    }

    fn cached_data(&self, group: &GroupId) -> Option<Arc<SalePageData>> {
        self.data_by_group.read().unwrap_or_else(PoisonError::into_inner).get(group).cloned()
    }

    fn store(&self, group: &GroupId, page_data: SalePageData) -> Arc<SalePageData> {
        let page_data = Arc::new(page_data);
        let mut data_by_group = self.data_by_group.write().unwrap_or_else(PoisonError::into_inner);
        // Clear the whole cache when it is full. Entries expire so soon that choosing which ones to keep
        // would gain nothing.
        if data_by_group.len() >= CACHED_GROUPS_MAX {
            data_by_group.clear();
        }
        data_by_group.insert(group.clone(), Arc::clone(&page_data));
        page_data
    }
}

impl SalePageData {
    fn is_fresh(&self) -> bool {
        self.read_at.elapsed() < CACHE_TTL
    }
}

impl HandlerContext {
    /// Returns the data of a group's page, which can be about a second out of date.
    pub(crate) async fn sale_page_data(
        &self,
        pages: &SalePageState,
        group: &GroupId,
        deadline: Instant,
    ) -> Result<Arc<SalePageData>, Problem> {
        // A group whose products are all archived has no page. Its empty data is still cached, because
        // browsers that already show the page keep polling.
        let page_data = self.get_or_refresh_page_data(pages, group, deadline).await?;
        if page_data.has_products { Ok(page_data) } else { Err(no_sale_page_problem()) }
    }

    async fn get_or_refresh_page_data(
        &self,
        pages: &SalePageState,
        group: &GroupId,
        deadline: Instant,
    ) -> Result<Arc<SalePageData>, Problem> {
        if let Some(page_data) = pages.cached_data(group).filter(|cached| cached.is_fresh()) {
            return Ok(page_data);
        }
        self.check_group_has_page(group)?;
        // Boxed, so that the future of a cache hit stays small.
        let group_status = Box::pin(self.public_group_status(group, deadline)).await;
        let is_unknown = |problem: &Problem| problem.code() == ErrorCode::NotFound;
        let group_status = group_status
            .map_err(|problem| if is_unknown(&problem) { no_sale_page_problem() } else { problem })?;
        // Another request may have refreshed the cache during the `await` above.
        match pages.cached_data(group) {
            Some(page_data) if page_data.is_fresh() => Ok(page_data),
            previous_data => Ok(pages
                .store(group, self.build_page_data(pages, group, &group_status, previous_data.as_deref())?)),
        }
    }

    fn build_page_data(
        &self,
        pages: &SalePageState,
        group: &GroupId,
        PublicGroupStatus { access, sale, has_codes, .. }: &PublicGroupStatus,
        previous_data: Option<&SalePageData>,
    ) -> Result<SalePageData, Problem> {
        let (products, has_hidden_products) = self.products_on_page(group)?;
        let storefront_revision = self.storefront().revision;
        let product_revisions: Vec<_> =
            products.iter().map(|product| (product.id.clone(), product.revision)).collect();

        // Reuse the serialized catalog if nothing in it has changed. Descriptions can be long, and they rarely
        // change.
        let is_current = |old: &&SalePageData| {
            old.product_revisions == product_revisions
                && old.sale_revision == sale.revision
                && old.storefront_revision == storefront_revision
        };
        let (catalog, page) = match previous_data.filter(is_current) {
            Some(old) => (Ok(old.catalog_json.clone()), old.page.clone()),
            None => {
                let config = self.sale_page_config()?;
                let head = PageHead {
                    title: sale
                        .settings
                        .title
                        .as_deref()
                        .or(config.profile.name.as_deref())
                        .unwrap_or("Sale"),
                    language: config.messages(sale.settings.language.as_ref()).0,
                    preview: Some(json::link_preview(self, sale, &products)),
                };
                let page = html::render_app_shell(&self.assets, head, "shop", &pages.csp);
                (to_json_bytes(&SalePageJson::new(sale, config, self, &products)), page)
            }
        };

        let now = crate::http::time::now();
        let poll_after_secs = pace::poll_after_secs(access, &products, pages.crowd.page_count(now), now);
        let unsold_units = if access.queue.is_some() { self.unsold_units(group) } else { 0 };
        let mut stock = page_stock_json((access, unsold_units), sale.revision, &products, poll_after_secs);
        stock.has_codes = has_codes.then_some(true);

        Ok(SalePageData {
            poll_after_secs,
            page,
            sale_revision: sale.revision,
            storefront_revision,
            catalog_json: catalog.map_err(|_| Problem::internal())?,
            stock_json: to_json_bytes(&stock).map_err(|_| Problem::internal())?,
            has_products: has_hidden_products || !products.is_empty(),
            product_revisions,
            read_at: tokio::time::Instant::now(),
        })
    }

    /// Returns the public products of a group that is known to exist, and whether it has hidden ones.
    fn products_on_page(&self, group: &GroupId) -> Result<(Vec<Arc<ProductView>>, bool), Problem> {
        let filter = ProductFilter { sku: None, group: Some(group.clone()) };
        let mut products = self.backend.shard_client.cached_products(&filter, None, PRODUCTS_READ_MAX);
        // The group exists on its shard's leader, so an empty result means that this node's product cache is
        // behind.
        if products.is_empty() {
            return Err(SubmitError::Unavailable.into());
        }
        products.retain(|product| {
            product.status != ProductStatus::Archived && !product.details.extension.is_draft
        });
        let hidden_count = products.extract_if(.., |product| *product.details.requires_code).count();
        products.truncate(PAGE_PRODUCTS_MAX);
        Ok((products, hidden_count > 0))
    }
}
