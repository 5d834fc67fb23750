//! The state and totals of one group's sale.

use std::time::{Duration, Instant};

use api_model::{
    CurrencyRevenueJson, SaleJson, SaleOutlook, SaleState, SaleTotalsJson, SetupWarning, StockTotalsJson,
    Word, time_text,
};
use engine::{GroupId, ProductId};

use crate::backend_api::ProductGroupTotals;
use crate::handler::context::{HandlerContext, with_deadline};
use crate::http::time;

/// How long a group's settings wait for its state. They need only the shard's leader, and this node may lag far behind.
const STATE_WAIT_MAX: Duration = Duration::from_secs(1);

/// Returns totals that include every acknowledged change on the group's own shard, or `None` if that takes too long.
pub(super) async fn read_totals(
    context: &HandlerContext,
    group: &GroupId,
    deadline: Instant,
) -> Option<ProductGroupTotals> {
    let deadline = deadline.min(Instant::now() + STATE_WAIT_MAX);
    let shard = context.shard_of(&ProductId::from(group));
    let reads = tokio::try_join!(
        context.access_from_leader(group, deadline),
        context.catch_up_shards(vec![shard], deadline)
    );
    let (access, ()) = reads.ok()?;

    let totals = with_deadline(deadline, context.backend.stats_source.group(group)).await??;
    Some(ProductGroupTotals { access: Some(Box::new(access)), ..totals })
}

pub(super) fn add_state(context: &HandlerContext, sale: &mut SaleJson, totals: &ProductGroupTotals) {
    let SaleOutlook { state, is_paused, opens_at, closes_at } = outlook(totals);
    sale.state = Some(state.into());
    sale.paused = is_paused;
    sale.opens_at = opens_at.map(time_text);
    sale.closes_at = closes_at.map(time_text);
    sale.totals = Some(totals_json(totals));
    if state != SaleState::Ended {
        sale.setup_warnings = setup_warnings(context, sale, totals);
    }
}

fn setup_warnings(
    context: &HandlerContext,
    sale: &SaleJson,
    totals: &ProductGroupTotals,
) -> Vec<Word<SetupWarning>> {
    let products = totals.unended;
    // A shop without the sale page collects external payments and sends mail by itself.
    let has_page = sale.page_url.is_some();
    let has_checkout = context.sale_page.as_ref().is_some_and(|page| page.profile.checkout_url.is_some());
    let needs_provider =
        products.paid_by_provider > 0 || (has_page && !has_checkout && products.paid_externally > 0);
    // The limit of an only product is the sale's, and a group with lanes cannot have another.
    let could_have_limit = products.all > 1 && totals.lane_count == 1;
    let has_limit =
        sale.max_per_buyer.is_some() || sale.limit_per_article || products.without_group_limit == 0;

    let warnings = [
        (SetupWarning::TestKeys, context.has_test_keys && products.paid_by_provider > 0),
        (SetupWarning::PausedProducts, products.paused > 0),
        (
            SetupWarning::NoPaymentProvider,
            needs_provider && !context.backend.payment_provider.is_configured(),
        ),
        (SetupWarning::NoMailServer, has_page && context.mail_interval.is_none()),
        (SetupWarning::NoLimit, could_have_limit && !has_limit),
    ];
    warnings.into_iter().filter(|&(_, applies)| applies).map(|(warning, _)| warning.into()).collect()
}

pub(super) fn outlook(totals: &ProductGroupTotals) -> SaleOutlook {
    totals.outlook.finish(totals.access.as_deref(), time::now())
}

pub(super) fn totals_json(totals: &ProductGroupTotals) -> SaleTotalsJson {
    // Once the whole sale has ended, its available units are what is left over.
    let left_out = totals.unoffered_units + if totals.unended.all > 0 { totals.closed_units } else { 0 };
    let mut stock = totals.stock;
    stock.total = stock.total.saturating_sub(left_out);
    stock.available = stock.available.saturating_sub(left_out);

    SaleTotalsJson {
        products: totals.product_count,
        paused_products: totals.unended.paused,
        stock: StockTotalsJson::new(
            stock,
            totals.units_over_quota.map(|units| units.saturating_sub(left_out)),
        ),
        revenue: totals.sales.revenues().iter().map(CurrencyRevenueJson::from).collect(),
    }
}
