//! The list of all sales.

use std::cmp::Reverse;
use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};

use api_model::{ApiEnum, ListPageJson, SaleOutlook, SaleSummaryJson, api_enum, schemas, time_text};
use axum::http::StatusCode;
use axum::response::Response;
use engine::GroupId;
use engine::record_lists::fold_text;

use super::state::{outlook, totals_json};
use crate::backend_api::{ProductGroupTotals, SubmitError};
use crate::handler::api_request::ApiRequest;
use crate::handler::context::with_deadline;
use crate::handler::openapi::{AuthRequirement, ResponseObject, get, parameters};
use crate::handler::responses::json_response;
use crate::handler::route_table::{RouteCategory, RouteTable};
use crate::handler::search::{self, ProductSearch};
use crate::http::identity::Role;
use crate::http::problem::Problem;

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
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
        .register(table, RouteCategory::Operator, {
            let cache = Arc::<SortCache>::default();
            move |request| list_groups(Arc::clone(&cache), request)
        });
}

impl ResponseObject for SaleSummaryJson {}

/// The newest totals in each order. Sorting them for every page would make reading all pages take quadratic time.
type SortCache = Mutex<HashMap<SortOrder, SortedGroups>>;

struct SortedGroups {
    groups: Arc<[ProductGroupTotals]>,
    /// Indexes into `groups`.
    order: Vec<usize>,
    /// Indexes into `order`.
    positions: HashMap<GroupId, usize>,
}

async fn list_groups(cache: Arc<SortCache>, request: ApiRequest) -> Result<Response, Problem> {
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
    let page = tokio::task::spawn_blocking(move || {
        let mut cache = cache.lock().unwrap_or_else(PoisonError::into_inner);
        cache.retain(|_, sorted| Arc::ptr_eq(&sorted.groups, &groups));
        cache.entry(order).or_insert_with(|| SortedGroups::new(groups, order)).page(search, after, limit)
    });
    Ok(json_response(StatusCode::OK, &page.await.map_err(|_| Problem::internal())??))
}

impl SortedGroups {
    fn new(groups: Arc<[ProductGroupTotals]>, sort_order: SortOrder) -> SortedGroups {
        let mut order = Vec::from_iter(0..groups.len());
        order.sort_by_cached_key(|&index| {
            let totals = &groups[index];
            let state = (sort_order == SortOrder::State).then(|| outlook(totals).state);
            let title = (sort_order == SortOrder::Title).then(|| fold_text(title_of(totals)));
            (state, title, Reverse(totals.created_at), &totals.group)
        });

        let positions = order.iter().map(|&index| groups[index].group.clone()).zip(0..).collect();
        SortedGroups { groups, order, positions }
    }

    fn page(
        &self,
        search: Option<ProductSearch>,
        after: Option<GroupId>,
        limit: usize,
    ) -> Result<ListPageJson<SaleSummaryJson>, Problem> {
        let start = after.map_or(Some(0), |after| self.positions.get(&after).map(|position| position + 1));
        let start = start.ok_or_else(|| Problem::invalid_field("after", "a group of this list"))?;

        let mut found = self.order[start..].iter().map(|&index| &self.groups[index]).filter(|totals| {
            let texts = [title_of(totals), &totals.first_product_name, &totals.group];
            search.as_ref().is_none_or(|search| search.matches_any(texts))
        });
        let page = Vec::from_iter(found.by_ref().take(limit));
        let has_more = found.next().is_some();
        Ok(ListPageJson::new(&page, has_more, |last| last.group.to_string(), |totals| summary_json(totals)))
    }
}

fn title_of(totals: &ProductGroupTotals) -> &str {
    totals.title.as_deref().unwrap_or(&totals.first_product_name)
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
