//! Runs an operator's change: checks that its credentials are not revoked, and records it in the activity log.
//!
//! A change that is a command is recorded by that command, atomically. Any other is recorded after it succeeded.

use std::cell::{Cell, RefCell};
use std::time::{Duration, Instant};

use api_model::ApiEnum;
use axum::RequestExt;
use axum::extract::{RawPathParams, Request};
use axum::response::Response;
use engine::operator::{Activity, RecordedCommand};
use engine::storefront::StorefrontCommand;
use engine::{ActivityId, ActivityText, Command, MetadataPatch, Query, ShardResponse};

use super::context::{HandlerContext, with_deadline};
use super::openapi::ApiOperation;
use crate::backend_api::OPERATOR_SHARD;
use crate::http::time;

/// The longest wait for [`OPERATOR_SHARD`]. Operators must be able to repair a cluster in which it has no quorum.
pub(crate) const OPERATOR_SHARD_TIMEOUT: Duration = Duration::from_secs(1);
/// The most characters of an [`ActivityText`].
const TEXT_CHARS_MAX: usize = 100;
/// The metadata keys that the log may name.
const CONTACT_KEYS: [&str; 10] =
    ["name", "email", "phone", "line1", "line2", "city", "postal_code", "state", "country", "delivery"];

tokio::task_local! {
    static CHANGE: Change;
}

struct Change {
    activity: RefCell<Activity>,
    needs_record: Cell<bool>,
    /// Until when the record may wait for [`OPERATOR_SHARD`], if that is later than usual.
    deadline: Cell<Option<Instant>>,
}

/// Operations that use `POST` but change nothing.
const READING_OPERATIONS: [&str; 4] =
    ["preview_product_import", "preview_refund", "check_code", "create_cut"];

/// What the log says about every change through one route.
#[derive(Clone, Copy)]
pub(crate) struct Action {
    id: &'static str,
    summary: &'static str,
    /// Whether the first parameter of the path may be recorded.
    has_object: bool,
}

impl Action {
    pub(crate) fn of(operation: &ApiOperation) -> Action {
        let ApiOperation { id, summary, path, .. } = *operation;
        let is_erasure = path.starts_with("/v1/buyers/");
        Action { id, summary: if is_erasure { "Erase a buyer" } else { summary }, has_object: !is_erasure }
    }

    pub(crate) async fn run<F: Future<Output = Response>>(
        self,
        context: HandlerContext,
        mut request: Request,
        handler: impl FnOnce(Request, HandlerContext) -> F,
    ) -> Response {
        let Some(token) = context.authenticator.api_tokens().token_from_headers(request.headers()) else {
            return handler(request, context).await;
        };
        context.refresh_revocations().await;

        let params = request.extract_parts::<RawPathParams>().await.ok().filter(|_| self.has_object);
        let activity = Activity {
            id: ActivityId::new(OPERATOR_SHARD, time::now().0, rand::random()),
            operator: token.name.clone(),
            action: text(self.id).expect("an operation has an id"),
            summary: text(self.summary).expect("an operation has a summary"),
            object: params.and_then(|params| text(params.iter().next()?.1)),
            detail: None,
            amount: None,
        };
        let change = Change {
            activity: RefCell::new(activity),
            needs_record: Cell::new(!READING_OPERATIONS.contains(&self.id)),
            deadline: Cell::new(None),
        };

        let handling = async {
            let response = handler(request, context.clone()).await;
            (
                response,
                CHANGE.with(|it| (it.needs_record.get(), it.activity.borrow().clone(), it.deadline.get())),
            )
        };
        let (response, (needs_record, activity, deadline)) = CHANGE.scope(change, handling).await;

        if needs_record && response.status().is_success() {
            let command = Command::RecordActivity(Box::new(activity.clone()));
            let usual_deadline = Instant::now() + OPERATOR_SHARD_TIMEOUT;
            let deadline = deadline.map_or(usual_deadline, |deadline| deadline.max(usual_deadline));
            if context.submit(OPERATOR_SHARD, command, None, deadline).await.is_err() {
                let Activity { operator, action, object, detail, .. } = &activity;
                tracing::warn!(
                    %operator,
                    %action,
                    object = object.as_deref(),
                    detail = detail.as_deref(),
                    "a change may be missing from the activity log"
                );
            }
        }
        response
    }
}

impl HandlerContext {
    /// Asks a replica, which may lag.
    pub(crate) async fn poll_operator_shard(&self, query: Query) -> Option<ShardResponse> {
        let response = self.backend.access.local_query(OPERATOR_SHARD, query);
        tokio::time::timeout(OPERATOR_SHARD_TIMEOUT, response).await.ok()??.ok()
    }

    /// Learns of every revocation so far. If that fails, this node's own copy has to do.
    pub(crate) async fn refresh_revocations(&self) {
        let deadline = Instant::now() + OPERATOR_SHARD_TIMEOUT;
        if let Some(Some(revocations)) =
            with_deadline(deadline, self.backend.shard_client.revocations(deadline)).await
        {
            self.authenticator.api_tokens().revoke(&revocations);
        }
    }
}

/// Keeps the current request out of the log, because it changes nothing.
pub(crate) fn skip_record() {
    _ = CHANGE.try_with(|change| change.needs_record.set(false));
}

/// Sets the detail of a change whose route and command do not show it.
pub(crate) fn describe(detail: &str) {
    _ = CHANGE.try_with(|change| change.activity.borrow_mut().detail = text(detail));
}

/// Makes `node` the object of a change whose path does not have it.
pub(crate) fn name_node(node: u64) {
    _ = CHANGE.try_with(|change| change.activity.borrow_mut().object = text(&node.to_string()));
}

/// Lets the record of a change that has just revived [`OPERATOR_SHARD`] wait for its election.
pub(crate) fn wait_for_record_until(deadline: Instant) {
    _ = CHANGE.try_with(|change| change.deadline.set(Some(deadline)));
}

/// Adds the activity to `command`, if an operator's change submits it.
#[inline]
pub(crate) fn record(command: Command) -> Command {
    // Lanes are reported before the change itself, which may then be refused.
    if matches!(command, Command::ReportLanes(..) | Command::RecordActivity(_)) {
        return command;
    }
    if matches!(&command, Command::Storefront(it) if matches!(**it, StorefrontCommand::Upload { .. })) {
        return command;
    }
    let Ok(mut activity) = CHANGE.try_with(|change| change.activity.borrow().clone()) else { return command };
    skip_record();
    activity.object = match &command {
        Command::CreateToken(token) => Some(token.name.clone()),
        Command::CreateSale(sale) => text(&sale.group),
        _ => command.order().and_then(|id| text(&id.to_string())).or(activity.object),
    };
    activity.detail = detail(&command).as_deref().and_then(text).or(activity.detail);
    Command::Recorded(Box::new(RecordedCommand { activity, command }))
}

/// Describes what the route alone does not say. An erasure does not change the log, so the text must have no buyer's
/// data. Even a metadata key can be such data.
fn detail(command: &Command) -> Option<String> {
    Some(match command {
        Command::EditOrder(_, MetadataPatch::Clear) => "removed all metadata except any consent".to_owned(),
        Command::EditOrder(_, MetadataPatch::Merge(changes)) => {
            let keys = || changes.iter().map(|(key, _)| key);
            let mut names = Vec::from_iter(keys().filter(|key| CONTACT_KEYS.contains(key)));
            let others = format!("{} of the shop's own fields", keys().count() - names.len());
            names.extend((names.len() < keys().count()).then_some(&*others));
            format!("changed {}", names.join(", "))
        }
        Command::ClearOrder(_, reason) => reason.api_name().to_owned(),
        Command::Refund(refund) if refund.restock => "with restock".to_owned(),
        Command::ReturnUnits(units) => format!("quantity {}", units.quantity),
        Command::ExchangeUnits(exchange) => format!("quantity {}, for {}", exchange.quantity, exchange.to),
        Command::AdjustStock(adjust) => format!("stock {:+}", adjust.delta),
        Command::CreateToken(token) => format!("role {}", token.role.api_name()),
        Command::ChangeGroup(change) if change.extension.draw.is_some() => "with its draw".to_owned(),
        Command::SetQuota(quota) => format!("quota {}", quota.name),
        _ => return None,
    })
}

fn text(text: &str) -> Option<ActivityText> {
    String::from_iter(text.chars().take(TEXT_CHARS_MAX)).parse().ok()
}
