//! Builds and caches the list of sales on the shop's front page.

use std::time::{Duration, Instant};

use bytes::Bytes;
use engine::{Query, ShardId, ShardResponse};
use futures_util::future::try_join_all;
use tokio::sync::Mutex;
use tokio::time::timeout_at;

use super::SalePageState;
use super::json::{FrontPageJson, ListedSaleJson};
use crate::backend_api::SubmitError;
use crate::handler::context::HandlerContext;
use crate::http::json::to_json_bytes;
use crate::http::problem::Problem;

const CACHE_TTL: Duration = Duration::from_secs(1);

/// The latest result and its time. The request that refreshes it holds the lock.
pub(super) type FrontPageCache = Mutex<Option<(tokio::time::Instant, Result<Bytes, Problem>)>>;

impl HandlerContext {
    pub(super) async fn front_page_json(
        &self,
        pages: &SalePageState,
        deadline: Instant,
    ) -> Result<Bytes, Problem> {
        self.sale_page_config()?;
        let cache = timeout_at(deadline.into(), pages.front_page.lock()).await;
        let mut cache = cache.map_err(|_| SubmitError::Unavailable)?;
        if let Some((_, result)) = cache.as_ref().filter(|(read_at, _)| read_at.elapsed() < CACHE_TTL) {
            return result.clone();
        }
        let result = self.build_front_page(deadline).await;
        cache.insert((tokio::time::Instant::now(), result)).1.clone()
    }

    async fn build_front_page(&self, deadline: Instant) -> Result<Bytes, Problem> {
        let shards = (0..self.backend.shard_client.shard_count()).map(ShardId);
        let reads =
            shards.map(async |shard| match self.query_nearest(shard, Query::ListedSales, deadline).await? {
                ShardResponse::Sales(sales) => Ok(sales),
                other => Err(Problem::unexpected_response(&other)),
            });
        let mut sales = try_join_all(reads).await?.concat();
        sales.retain(|sale| self.check_group_has_page(&sale.group).is_ok());
        sales.sort_by(|a, b| a.group.cmp(&b.group));

        let mut listed = Vec::new();
        for sale in &sales {
            let status = self.public_group_status(&sale.group, deadline).await.ok();
            let access = status.as_ref().map(|status| &status.access);
            if let Ok(products) = self.products_on_page(&sale.group) {
                listed.extend(ListedSaleJson::new(self, sale, access, &products.0));
            }
        }

        let config = self.sale_page_config()?;
        let (language, messages) = config.messages(None);
        let shop = config.profile.with_brand(self.storefront().brand, "");
        let email_sign_in = self.authenticator.email_sign_in().is_some();
        let openid = config.openid.as_ref();
        to_json_bytes(&FrontPageJson { shop, email_sign_in, openid, language, messages, sales: listed })
            .map_err(|_| Problem::internal())
    }
}
