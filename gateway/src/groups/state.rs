//! The state and totals of one group's sale, and the list of all sales.

use std::cmp::Ordering;
use std::time::{Duration, Instant};

use api_model::{
    ApiEnum, CurrencyRevenueJson, ListPageJson, SaleJson, SaleOutlook, SaleState, SaleSummaryJson,
    SaleTotalsJson, SetupWarning, StockTotalsJson, Word, api_enum, schemas, time_text,
};
use axum::http::StatusCode;
use axum::response::Response;
use engine::record_lists::fold_text;
use engine::{GroupId, ProductId};

use crate::backend_api::{ProductGroupTotals, SubmitError};
use crate::handler::api_request::ApiRequest;
use crate::handler::context::{HandlerContext, with_deadline};
use crate::handler::openapi::{AuthRequirement, ResponseObject, get, parameters};
use crate::handler::responses::json_response;
use crate::handler::route_table::{RouteCategory, RouteTable};
use crate::handler::search::{self, ProductSearch};
use crate::http::identity::Role;
use crate::http::problem::Problem;
use crate::http::time;

/// How long a group's settings wait for its state. They need only the shard's leader, and this node may lag far behind.
const STATE_WAIT_MAX: Duration = Duration::from_secs(1);

#[derive(Clone, Copy)]
enum SortOrder {
    State,
    Newest,
    Title,
}

api_enum!(SortOrder { State => "state", Newest => "newest", Title => "title" });

pub(crate) fn declare_routes(table: &mut RouteTable) {
    get("/v1/groups", "list_groups", "List sales")
        .requires_auth(AuthRequirement::Role(Role::Viewer))
        .description("Works without a quorum. The figures are about as old as those of the live statistics.")
        .parameters([
            search::groups_parameter(),
            parameters::optional_query_parameter(
                "sort",
                schemas::enum_of::<SortOrder>(),
                "The default, `state`, has running sales first, and then the newest. A sale whose state changes \
                 between two pages can be missed, so use `newest` to read all.",
            ),
        ])
        .list_response::<SaleSummaryJson>(schemas::product_group_id())
        .register(table, RouteCategory::Operator, list_groups);
}

impl ResponseObject for SaleSummaryJson {}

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

fn outlook(totals: &ProductGroupTotals) -> SaleOutlook {
    totals.outlook.finish(totals.access.as_deref(), time::now())
}

fn totals_json(totals: &ProductGroupTotals) -> SaleTotalsJson {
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

fn title_of(totals: &ProductGroupTotals) -> &str {
    totals.title.as_deref().unwrap_or(&totals.first_product_name)
}

async fn list_groups(request: ApiRequest) -> Result<Response, Problem> {
    let query = request.parse_query(&["limit", "after", "search", "sort"])?;
    let limit = query.limit()?;
    let after = query.after_cursor::<GroupId>()?;
    let order = query.get("sort").map_or(Some(SortOrder::State), SortOrder::from_api_name);
    let order = order.ok_or_else(|| Problem::invalid_field("sort", &SortOrder::describe_valid_names()))?;
    let search = ProductSearch::parse(&request, &query)?;
    let context = request.authorize()?;

    let groups = with_deadline(request.deadline, context.backend.stats_source.groups()).await;
    let groups = groups.ok_or(SubmitError::Unavailable)?;
    // A catalog can have 100,000 groups.
    let page = tokio::task::spawn_blocking(move || select_page(&groups, order, search, after, limit));
    Ok(json_response(StatusCode::OK, &page.await.map_err(|_| Problem::internal())??))
}

/// A group's place in a list. What the order does not use is the same for all groups.
struct SortKey<'a> {
    state: Option<SaleState>,
    title: String,
    totals: &'a ProductGroupTotals,
}

impl SortKey<'_> {
    fn new(totals: &ProductGroupTotals, order: SortOrder) -> SortKey<'_> {
        SortKey {
            state: matches!(order, SortOrder::State).then(|| outlook(totals).state),
            title: if matches!(order, SortOrder::Title) {
                fold_text(title_of(totals))
            } else {
                String::new()
            },
            totals,
        }
    }

    fn compare(&self, other: &SortKey<'_>) -> Ordering {
        (self.state, &self.title)
            .cmp(&(other.state, &other.title))
            .then(other.totals.created_at.cmp(&self.totals.created_at))
            .then(self.totals.group.cmp(&other.totals.group))
    }
}

fn select_page(
    groups: &[ProductGroupTotals],
    order: SortOrder,
    search: Option<ProductSearch>,
    after: Option<GroupId>,
    limit: usize,
) -> Result<ListPageJson<SaleSummaryJson>, Problem> {
    let find_start = |after| {
        let last = groups.iter().find(|totals| totals.group == after);
        last.map(|last| SortKey::new(last, order))
            .ok_or_else(|| Problem::invalid_field("after", "a group of this list"))
    };
    let start = after.map(find_start).transpose()?;

    let is_found = |totals: &&ProductGroupTotals| {
        let texts = [title_of(totals), &totals.first_product_name, &totals.group];
        search.as_ref().is_none_or(|search| search.matches_any(texts))
    };
    let keys = groups.iter().filter(is_found).map(|totals| SortKey::new(totals, order));
    let mut keys =
        Vec::from_iter(keys.filter(|key| start.as_ref().is_none_or(|start| start.compare(key).is_lt())));
    keys.sort_unstable_by(SortKey::compare);

    let has_more = keys.len() > limit;
    keys.truncate(limit);
    Ok(ListPageJson::new(
        &keys,
        has_more,
        |last| last.totals.group.to_string(),
        |key| summary_json(key.totals),
    ))
}

fn summary_json(totals: &ProductGroupTotals) -> SaleSummaryJson {
    let SaleOutlook { state, is_paused, opens_at, closes_at } = outlook(totals);
    SaleSummaryJson {
        group: totals.group.to_string(),
        title: title_of(totals).to_owned(),
        mode: totals.access_mode().into(),
        state: state.into(),
        paused: is_paused,
        created_at: time_text(totals.created_at),
        opens_at: opens_at.map(time_text),
        closes_at: closes_at.map(time_text),
        totals: totals_json(totals),
    }
}
