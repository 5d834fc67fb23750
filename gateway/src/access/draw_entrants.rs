//! Routes with which an operator finds a draw's related entries, and excludes entrants.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use api_model::request::ExclusionBody;
use api_model::{AccessModeJson, DrawClustersJson, EntryClusterJson};
use axum::http::StatusCode;
use axum::response::Response;
use engine::access::{AccessCommand, AccessListName, EntryStatus, ExclusionExtension};
use engine::limits::ADMIT_BUYERS_MAX;
use engine::{BuyerId, Command, GroupId, ProductId, Query};

use super::entry_lists::{EXPORT_PAGE_SIZE, read_page};
use super::mode::{BUYER_LIST_BYTES_MAX, access_command_response};
use super::mode_body::Exclusion;
use crate::groups::changes::{group_command_key, reject_preconditions};
use crate::handler::api_request::ApiRequest;
use crate::handler::download::page_deadline;
use crate::handler::openapi::{AuthRequirement, ResponseObject, get, post};
use crate::handler::responses::{expect_access, json_response};
use crate::handler::route_table::{RouteCategory, RouteTable};
use crate::http::identity::Role;
use crate::http::path_id::PathId;
use crate::http::problem::{ErrorCode, Problem};

/// Bounds a request's time and memory.
const COMPARED_ENTRIES_MAX: usize = 200_000;
const CLUSTERS_MAX: usize = 50;

pub(crate) fn declare_routes(table: &mut RouteTable) {
    get("/v1/groups/{group}/draw/clusters", "get_draw_clusters", "Find a draw's related entries")
        .requires_auth(AuthRequirement::Role(Role::Viewer))
        .description("Compares the buyer IDs that are email addresses, without excluded entries.")
        .json_response::<DrawClustersJson>(200, "Returns the mailboxes and domains with several entries.")
        .error_codes(&[ErrorCode::Conflict, ErrorCode::RateLimited])
        .register(table, RouteCategory::Operator, get_clusters);

    post("/v1/groups/{group}/draw/exclusions", "exclude_entrants", "Exclude entrants from a draw")
        .accepts_idempotency_key()
        .requires_auth(AuthRequirement::Role(Role::Admin))
        .description(
            "This works only while entries are open, and cannot be undone. The buyers cannot enter again, even \
             with another `+tag`. Buyers without an entry are skipped. Provide `buyer_ids`, `domains` or both.",
        )
        .request_body::<ExclusionBody>()
        .json_response::<AccessModeJson>(200, "The entrants are excluded, and the draw publishes how many.")
        .error_codes(&[ErrorCode::Conflict, ErrorCode::SaleNotStarted])
        .register(table, RouteCategory::Operator, exclude_entrants);
}

impl ResponseObject for DrawClustersJson {}

async fn exclude_entrants(
    PathId(group): PathId<GroupId>,
    mut request: ApiRequest,
) -> Result<Response, Problem> {
    request.raise_body_limit(BUYER_LIST_BYTES_MAX);
    let body = request.parse_body::<ExclusionBody>().await?;
    let Exclusion { buyers, other_spellings, domains } =
        Exclusion::new(body, &request.unchecked_context().authenticator)?;
    let context = request.authorize()?;
    reject_preconditions(&request.headers)?;
    let key = group_command_key(&group, &request.headers, "exclude")?;

    let shard = context.shard_of(&ProductId::from(&group));
    let named = context.resolve_buyers(buyers, request.deadline).await?;
    let is_named = BTreeSet::from_iter(&named);
    let mut all = named.clone();
    all.extend(other_spellings.into_iter().filter(|id| !is_named.contains(id)));

    let command_for = |buyers: &[BuyerId]| {
        let extension = ExclusionExtension { domains: domains.clone() };
        let command =
            AccessCommand::ExcludeEntrants { group: group.clone(), extension, buyers: buyers.to_vec() };
        Command::Access(Box::new(command))
    };
    let command = command_for(&all);

    // A stored key can be from rules 5, which took fewer buyers, or from 0.5.0, which took only the named ones.
    let mut forms = vec![command.clone(), command_for(&all[..all.len().min(ADMIT_BUYERS_MAX)])];
    forms.extend(domains.is_empty().then(|| command_for(&named)));
    forms.dedup();

    let result = context.submit_in_forms(shard, command, forms, key, request.deadline).await;
    access_command_response(&context, result)
}

async fn get_clusters(PathId(group): PathId<GroupId>, request: ApiRequest) -> Result<Response, Problem> {
    let context = request.authorize()?;
    let _permit = context.downloads.admit()?;

    let list = AccessListName::Draw(group.clone());
    let mut mailboxes = Clusters::default();
    let mut domains = Clusters::default();
    let mut after = None;
    for _ in 0..COMPARED_ENTRIES_MAX / EXPORT_PAGE_SIZE {
        let (entries, has_more) =
            read_page(&context, &list, after, EXPORT_PAGE_SIZE, page_deadline()).await?;
        for listed in &entries {
            if listed.entry.status != EntryStatus::Excluded
                && let Some(mailbox) = listed.buyer.gmail_mailbox().or_else(|| listed.buyer.mailbox())
                && let Some((_, domain)) = mailbox.rsplit_once('@')
            {
                mailboxes.add(&mailbox, &listed.buyer);
                domains.add(domain, &listed.buyer);
            }
        }

        after = entries.last().filter(|_| has_more).map(|last| last.cursor);
        if after.is_none() {
            break;
        }
    }

    let shard = context.shard_of(&ProductId::from(&group));
    let access = expect_access(context.query(shard, Query::Access(group), page_deadline()).await?)?;
    let clusters = DrawClustersJson {
        mailboxes: mailboxes.largest(),
        domains: domains.largest(),
        excluded_domains: access.draw.map(|draw| draw.extension.excluded_domains).unwrap_or_default(),
        complete: after.is_none(),
    };
    Ok(json_response(StatusCode::OK, &clusters))
}

/// The number of entries and the first entrants of each mailbox or domain.
#[derive(Default)]
struct Clusters(BTreeMap<String, (u32, Vec<String>)>);

impl Clusters {
    fn add(&mut self, name: &str, buyer: &BuyerId) {
        let (count, buyer_ids) = self.0.entry(name.to_owned()).or_insert_with(|| (0, Vec::with_capacity(1)));
        *count += 1;
        // One request can exclude this many.
        if buyer_ids.len() < ADMIT_BUYERS_MAX {
            buyer_ids.push(buyer.to_string());
        }
    }

    fn largest(self) -> Vec<EntryClusterJson> {
        let all = self.0.into_iter().map(|(name, (entries, buyer_ids))| EntryClusterJson {
            name,
            entries,
            buyer_ids,
        });
        let mut clusters = Vec::from_iter(all.filter(|cluster| cluster.entries > 1));
        clusters.sort_by_key(|cluster| Reverse(cluster.entries));
        clusters.truncate(CLUSTERS_MAX);
        clusters
    }
}
