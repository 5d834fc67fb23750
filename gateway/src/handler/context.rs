//! State shared by all handlers: the backend, authentication and request limits.

use std::ops::Deref;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, RwLock};
use std::time::{Duration, Instant};

use axum::http::HeaderMap;
use engine::lanes::lane_shard;
use engine::limits::PRODUCTS_PER_SHARD;
use engine::view::ProductView;
use engine::{
    Command, Feature, GroupId, KeyForCommand, KeyedAttempt, Language, ProductFilter, ProductId, Query,
    Refusal, ScopedIdempotencyKey, ShardId, ShardResponse, UnverifiedResult,
};
use futures_util::FutureExt;
use futures_util::future::{BoxFuture, try_join_all};
use prometheus_client::registry::Registry;
use tokio::sync::Semaphore;

use super::api_request::ApiRequest;
use super::bot_challenge::ChallengeEnforcer;
use super::decline_tracker::DeclineTracker;
use super::download::Downloads;
use super::group_status_cache::GroupStatusCache;
use super::operator_change;
use super::sale_page_config::SalePageConfig;
use super::stock_line::StockLines;
use super::storefront::LocalStorefront;
use super::stream_ticket::{StreamTicketKeys, StreamUrlSigner};
use super::streams::StreamHub;
use crate::backend_api::backend::Backend;
use crate::backend_api::{AttemptSubmission, CommandResult, CommandSubmission, SubmitError};
use crate::http::assets::Assets;
use crate::http::identity::{Authenticator, Credential, Role};
use crate::http::limits::{BatchCapacity, Limiter, ShardPermit, SignInLimit, WrongCodeLimit};
use crate::http::metrics::Metrics;
use crate::http::problem::{ErrorCode, Problem};
use crate::http::server::request_date_us;
use crate::http::{lazy_timer, time};

/// Extra time that a backend call gets after its deadline. Backends enforce deadlines themselves; this
/// catches one that hangs.
const DEADLINE_GRACE: Duration = Duration::from_millis(250);

/// A reference-counted handle to [`HandlerState`].
#[derive(Clone)]
pub(crate) struct HandlerContext(Arc<HandlerState>);

/// State shared by all handlers.
pub(crate) struct HandlerState {
    pub(crate) cluster_name: String,
    pub(crate) backend: Backend,
    pub(crate) assets: Assets,
    /// Whether the listeners serve HTTPS.
    pub(crate) is_tls: bool,
    pub(crate) authenticator: Authenticator,
    pub(crate) mail_interval: Option<Duration>,
    pub(crate) has_test_keys: bool,
    pub(crate) languages: Vec<Language>,
    pub(crate) limiter: Arc<Limiter>,
    pub(crate) sign_in_limit: Option<SignInLimit>,
    pub(crate) wrong_code_limit: Option<WrongCodeLimit>,
    pub(crate) decline_tracker: Option<DeclineTracker>,
    pub(crate) batch_capacity: BatchCapacity,
    pub(crate) stock_lines: StockLines,
    pub(crate) challenge_enforcer: ChallengeEnforcer,
    pub(crate) metrics: Metrics,
    pub(crate) metrics_registry: Arc<Mutex<Registry>>,
    /// Lets concurrent scrapes wait for the registry without taking a thread each.
    pub(crate) scrape_permit: Arc<Semaphore>,
    pub(crate) drain_flag: DrainFlag,
    pub(crate) streams: StreamHub,
    pub(crate) downloads: Downloads,
    /// The public state of each product group's queue or draw.
    pub(crate) group_status_cache: GroupStatusCache,
    /// `None` if the sale page is off.
    pub(crate) sale_page: Option<SalePageConfig>,
    /// Its profile is the default brand, because it is set even if the sale page is off.
    pub(crate) waiting_page: SalePageConfig,
    pub(crate) storefront: RwLock<LocalStorefront>,
    /// Held while an image that this node lacks is looked for. It has the start of the last read from the leader.
    pub(crate) image_lookup: tokio::sync::Mutex<Option<Instant>>,
    /// Each shard's key for signing the access tickets in the URLs of server-sent event streams.
    pub(crate) stream_ticket_keys: StreamTicketKeys,
    pub(crate) request_timeout: Duration,
    pub(crate) body_bytes_max: usize,
    /// Limits concurrent payment provider webhooks, whose bodies are large and are read before the sender is
    /// authenticated.
    pub(crate) webhook_permits: Semaphore,
    /// Allows one preview of a catalog import at a time, because each can take much memory and a whole CPU.
    pub(crate) import_permit: Arc<Semaphore>,
}

/// The result of a successful command, and whether it was replayed from an idempotency record.
pub(crate) struct CommandOutput {
    pub(crate) response: ShardResponse,
    pub(crate) replayed: bool,
}

/// A one-way flag that makes `/readyz` fail while requests are still served.
#[derive(Clone, Debug, Default)]
pub struct DrainFlag(Arc<AtomicBool>);

impl DrainFlag {
    /// Starts draining. Idempotent.
    pub fn start(&self) {
        self.0.store(true, Ordering::Relaxed);
    }

    pub fn is_draining(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }
}

impl Deref for HandlerContext {
    type Target = HandlerState;

    fn deref(&self) -> &HandlerState {
        &self.0
    }
}

impl HandlerContext {
    pub(crate) fn new(state: HandlerState) -> HandlerContext {
        HandlerContext(Arc::new(state))
    }

    pub(crate) fn shard_of(&self, product: &ProductId) -> ShardId {
        product.shard(self.backend.shard_client.shard_count())
    }

    /// Returns the products of a group from this node's cache, which can be about a second out of date.
    pub(crate) fn cached_products_of(&self, group: &GroupId) -> Vec<Arc<ProductView>> {
        let filter = ProductFilter { sku: None, group: Some(group.clone()) };
        self.backend.shard_client.cached_products(&filter, None, usize::MAX)
    }

    pub(crate) fn has(&self, feature: Feature, shard: ShardId) -> bool {
        feature.is_in(self.backend.shard_client.state_machine_version(shard))
    }

    /// Returns `shard` if it exists, and a 404 problem otherwise. Use it for a shard number taken from an id.
    pub(crate) fn check_shard_exists(&self, shard: ShardId) -> Result<ShardId, Problem> {
        if shard.0 < self.backend.shard_client.shard_count() { Ok(shard) } else { Err(Problem::not_found()) }
    }

    /// Submits a command and waits for its result.
    ///
    /// Not an `async fn`: the generated future would hold two copies of the command.
    pub(crate) fn submit(
        &self,
        shard: ShardId,
        command: Command,
        scoped_key: Option<ScopedIdempotencyKey>,
        deadline: Instant,
    ) -> impl Future<Output = Result<CommandOutput, Problem>> {
        let submission = self.build_submission(shard, command, scoped_key, deadline);
        self.await_command_output(shard, deadline, self.backend.shard_client.submit(submission), None)
    }

    /// Returns the first response to a request that repeats an earlier one, and otherwise `limit`, which has refused it.
    /// A used key lets nothing take effect, so `submission` runs only with one.
    pub(crate) async fn replay_despite(
        &self,
        limit: Problem,
        (shard, key): (ShardId, ScopedIdempotencyKey),
        deadline: Instant,
        submission: impl Future<Output = Result<CommandOutput, Problem>>,
    ) -> Result<CommandOutput, Problem> {
        let query = Query::UsedKey(Box::new(key));
        if !self.has(Feature::UsedKeys, shard) || self.query(shard, query, deadline).await.is_err() {
            return Err(limit);
        }
        // A refusal could tell a guesser what the limit hides.
        submission.await.or(Err(limit))
    }

    /// Like [`HandlerContext::submit`], with an explicit [`CommandSubmission::date_us`]. A handler that repeats
    /// a refused command must date it after that refusal.
    pub(crate) fn submit_dated(
        &self,
        shard: ShardId,
        (command, scoped_key): (Command, KeyForCommand),
        date_us: u64,
        deadline: Instant,
    ) -> impl Future<Output = Result<CommandOutput, Problem>> {
        let submission = CommandSubmission {
            date_us,
            ..self.build_submission(shard, command, Some(scoped_key), deadline)
        };
        self.await_command_output(shard, deadline, self.backend.shard_client.submit_as(submission), None)
    }

    /// Like [`HandlerContext::submit`], for a request from which releases make different commands, its `forms`. A new
    /// key is stored with the fingerprint of the first form, and a stored key can have that of any.
    pub(crate) async fn submit_in_forms(
        &self,
        shard: ShardId,
        command: Command,
        forms: Vec<Command>,
        scoped_key: Option<ScopedIdempotencyKey>,
        deadline: Instant,
    ) -> Result<CommandOutput, Problem> {
        debug_assert!(!forms.is_empty(), "without a form, a new key would count as reused");
        let Some(key) = scoped_key else { return self.submit(shard, command, None, deadline).await };

        // Each submission has the whole command, because the other request's key can be gone by the next one.
        for form in forms {
            let key = KeyForCommand { key: key.clone(), command: Box::new(form) };
            let submission = self.build_submission(shard, command.clone(), Some(key), deadline);
            let result = self.backend.shard_client.submit_as(submission);
            match self.await_command_output(shard, deadline, result, None).await {
                Err(problem) if problem.code() == ErrorCode::IdempotencyKeyReused => {}
                output => return output,
            }
        }
        Err(Refusal::KeyReused.into())
    }

    /// Like [`HandlerContext::submit`], for a route in which some refusals need other words than usual.
    pub(crate) async fn submit_explaining(
        &self,
        shard: ShardId,
        command: Command,
        scoped_key: ScopedIdempotencyKey,
        deadline: Instant,
        explain: impl FnOnce(Refusal) -> Problem,
    ) -> Result<CommandOutput, Problem> {
        let submission = self.build_submission(shard, command, Some(scoped_key), deadline);
        let result = with_deadline(deadline, self.backend.shard_client.submit(submission)).await;
        match result.unwrap_or(Err(SubmitError::OutcomeUnknown)) {
            Ok(CommandResult::Refused(refusal)) => Err(explain(refusal)),
            result => self.to_output(shard, result),
        }
    }

    /// Like [`HandlerContext::submit`], for a caller that needs no response but must tell refusals apart.
    pub(crate) async fn submit_or_refusal(
        &self,
        shard: ShardId,
        command: Command,
        deadline: Instant,
    ) -> Result<Result<(), Refusal>, Problem> {
        let submission =
            self.backend.shard_client.submit(self.build_submission(shard, command, None, deadline));
        match with_deadline(deadline, submission).await.unwrap_or(Err(SubmitError::OutcomeUnknown)) {
            Ok(CommandResult::Refused(refusal)) => Ok(Err(refusal)),
            result => self.to_output(shard, result).map(|_| Ok(())),
        }
    }

    /// Submits an attempt without ids. Pass the result to [`HandlerContext::await_command_output`].
    pub(crate) fn start_attempt(
        &self,
        shard: ShardId,
        attempt: KeyedAttempt,
        read_at_us: Option<u64>,
        deadline: Instant,
    ) -> BoxFuture<'_, Result<CommandResult, SubmitError>> {
        let submission = AttemptSubmission { read_at_us, ..self.attempt_submission(shard, deadline) };
        self.backend.shard_client.submit_attempt(attempt, submission)
    }

    /// See [`ShardClient::refuse_unverified`](crate::backend_api::ShardClient::refuse_unverified).
    pub(crate) fn refuse_unverified(
        &self,
        shard: ShardId,
        attempt: KeyedAttempt,
        deadline: Instant,
    ) -> impl Future<Output = UnverifiedResult> {
        let submission = self.attempt_submission(shard, deadline);
        let refusal = self.backend.shard_client.refuse_unverified(attempt, submission);
        lazy_timer::timeout_at((deadline + DEADLINE_GRACE).into(), refusal)
            .map(|result| result.unwrap_or(UnverifiedResult::Undecided))
    }

    /// Submits several attempts to one shard. Returns one result for each.
    pub(crate) async fn submit_attempts(
        &self,
        shard: ShardId,
        attempts: Vec<KeyedAttempt>,
        is_minimal: bool,
        deadline: Instant,
    ) -> Vec<Result<CommandResult, SubmitError>> {
        let count = attempts.len();
        let submission = AttemptSubmission { is_minimal, ..self.attempt_submission(shard, deadline) };
        let results = self.backend.shard_client.submit_attempts(attempts, submission);
        let results = with_deadline(deadline, results).await;
        let results = results.unwrap_or_else(|| vec![Err(SubmitError::OutcomeUnknown); count]);
        if is_minimal {
            return results;
        }
        for result in &results {
            if let Ok(CommandResult::Done { response, .. }) = result {
                self.load_stream_url_key(shard_of_response(response, shard)).await;
            }
        }
        results
    }

    fn attempt_submission(&self, shard: ShardId, deadline: Instant) -> AttemptSubmission {
        AttemptSubmission {
            shard,
            is_minimal: false,
            date_us: request_date_us(),
            read_at_us: None,
            arrived_at: self.arrival_time(deadline),
            deadline,
        }
    }

    /// Like [`HandlerContext::submit`], for a command that changes an order. It also works for archived
    /// orders.
    pub(crate) fn submit_for_order(
        &self,
        shard: ShardId,
        command: Command,
        scoped_key: Option<ScopedIdempotencyKey>,
        deadline: Instant,
    ) -> impl Future<Output = Result<CommandOutput, Problem>> {
        let submission = self.build_submission(shard, command, scoped_key, deadline);
        self.await_command_output(
            shard,
            deadline,
            self.backend.shard_client.submit_for_order(submission),
            None,
        )
    }

    fn build_submission<K>(
        &self,
        shard: ShardId,
        command: Command,
        scoped_key: Option<K>,
        deadline: Instant,
    ) -> CommandSubmission<K> {
        CommandSubmission {
            shard,
            command: operator_change::record(command),
            scoped_key,
            date_us: request_date_us(),
            arrived_at: self.arrival_time(deadline),
            deadline,
        }
    }

    /// Returns the time at which a request arrived, which is `request_timeout` before its deadline.
    pub(crate) fn arrival_time(&self, deadline: Instant) -> Instant {
        deadline.checked_sub(self.request_timeout).unwrap_or(deadline)
    }

    /// Holds the permit until the result has arrived.
    pub(crate) async fn await_command_output(
        &self,
        shard: ShardId,
        deadline: Instant,
        result: BoxFuture<'_, Result<CommandResult, SubmitError>>,
        _permit: Option<ShardPermit<'_>>,
    ) -> Result<CommandOutput, Problem> {
        let result = lazy_timer::timeout_at((deadline + DEADLINE_GRACE).into(), result).await;
        let output = self.to_output(shard, result.unwrap_or(Err(SubmitError::OutcomeUnknown)))?;
        self.load_stream_url_key(shard_of_response(&output.response, shard)).await;
        Ok(output)
    }

    pub(crate) fn to_output(
        &self,
        shard: ShardId,
        result: Result<CommandResult, SubmitError>,
    ) -> Result<CommandOutput, Problem> {
        match result {
            Ok(CommandResult::Done { response, replayed }) => Ok(CommandOutput { response, replayed }),
            Ok(CommandResult::Refused(refusal)) => Err(refusal.into()),
            Err(error) => Err(self.limiter.submit_error_problem(shard, error)),
        }
    }

    /// Runs a linearizable query. Queries change nothing, so an unknown outcome is reported as `unavailable`.
    pub(crate) async fn query(
        &self,
        shard: ShardId,
        query: Query,
        deadline: Instant,
    ) -> Result<ShardResponse, Problem> {
        Ok(self.query_or_refusal(shard, query, deadline).await??)
    }

    /// Like [`HandlerContext::query`], for a caller that must tell refusals apart.
    pub(crate) async fn query_or_refusal(
        &self,
        shard: ShardId,
        query: Query,
        deadline: Instant,
    ) -> Result<Result<ShardResponse, Refusal>, Problem> {
        match with_deadline(deadline, self.backend.shard_client.query(shard, query, deadline)).await {
            None | Some(Err(SubmitError::OutcomeUnknown)) => Err(SubmitError::Unavailable.into()),
            Some(Err(error)) => Err(self.limiter.submit_error_problem(shard, error)),
            Some(Ok(Err(refusal))) => Ok(Err(refusal)),
            Some(Ok(Ok(response))) => {
                self.load_stream_url_key(shard).await;
                Ok(Ok(response))
            }
        }
    }

    /// Waits until this node has applied every acknowledged change to the product group that contains
    /// `product`. If `product` is `None`, waits for the changes on all shards. Requires an API token,
    /// because it costs a quorum round trip per shard. A stock token needs it to compare a count with the products.
    pub(crate) async fn catch_up_product_group(
        &self,
        headers: &HeaderMap,
        product: Option<ProductId>,
        deadline: Instant,
    ) -> Result<(), Problem> {
        let with_role = |role| self.authenticator.authorize_role(headers, role);
        with_role(Role::Viewer).or_else(|problem| with_role(Role::Stock).or(Err(problem)))?;

        let shard_count = self.backend.shard_client.shard_count();
        let Some(product) = product else {
            return self.catch_up_shards((0..shard_count).map(ShardId).collect(), deadline).await;
        };
        self.catch_up_shards(vec![self.shard_of(&product)], deadline).await?;
        // This node's product cache now has the group's products, so the group's other shards can be found. A
        // product's stock can be split into lanes, which are on consecutive shards. Lane 0 is on the same
        // shard for the whole group, so the product with the most lanes covers all of the group's shards.
        let group_filter = ProductFilter { sku: None, group: product.group().parse().ok() };
        let products = self.backend.shard_client.cached_products(&group_filter, None, PRODUCTS_PER_SHARD);
        let lane_count = products.into_iter().map(|view| view.terms.lane_count).max().unwrap_or(1);
        self.catch_up_shards(
            (1..lane_count).map(|lane| lane_shard(&product, lane, shard_count)).collect(),
            deadline,
        )
        .await
    }

    pub(crate) async fn catch_up_shards(
        &self,
        shards: Vec<ShardId>,
        deadline: Instant,
    ) -> Result<(), Problem> {
        let shard_client = &*self.backend.shard_client;
        let barriers = shards.into_iter().map(|shard| async move {
            let response = self.query(shard, Query::EventSequence, deadline).await?;
            let ShardResponse::EventSequence(sequence) = response else {
                return Err(Problem::unexpected_response(&response));
            };
            let caught_up = with_deadline(deadline, shard_client.wait_for_event_sequence(shard, sequence))
                .await
                .flatten();
            caught_up.ok_or_else(|| SubmitError::Unavailable.into())
        });
        try_join_all(barriers).await.map(drop)
    }

    pub(crate) fn stream_url_signer(&self, credential: Credential) -> StreamUrlSigner<'_> {
        let mut signer = self.stream_ticket_keys.url_signer(time::now(), credential);
        let is_shop = matches!(credential, Credential::ApiToken(_) | Credential::Session(..));
        signer.hides_fraud_codes = !is_shop;
        signer
    }

    /// Returns the credential of a request that was authorized by its headers.
    pub(crate) fn credential(&self, request: &ApiRequest) -> Credential {
        self.authenticator.credential(&request.headers, request.last_sign_out)
    }

    /// Caches the shard's key for signing stream URLs, and returns whether the key is available. Call this
    /// before rendering a product or reservation, or its `stream_url` may be null.
    pub(crate) async fn load_stream_url_key(&self, shard: ShardId) -> bool {
        if self.stream_ticket_keys.has_key(shard) {
            return true;
        }
        match with_deadline(Instant::now(), self.backend.shard_client.stream_url_key(shard)).await.flatten() {
            Some(key) => self.stream_ticket_keys.set_key(shard, &key),
            None => return false,
        }
        self.stream_ticket_keys.has_key(shard)
    }
}

/// Returns the shard that executed a command sent to `shard`. The two differ if the command was resent to
/// another shard that has a share (lane) of the product's stock.
fn shard_of_response(response: &ShardResponse, shard: ShardId) -> ShardId {
    if let ShardResponse::Reservation(reservation) = response { reservation.id.shard() } else { shard }
}

/// Awaits a backend call until [`DEADLINE_GRACE`] after the deadline. Returns `None` on timeout.
///
/// Not an `async fn`: the generated future would hold two copies of `future`.
pub(crate) fn with_deadline<F: Future>(
    deadline: Instant,
    future: F,
) -> impl Future<Output = Option<F::Output>> {
    tokio::time::timeout_at((deadline + DEADLINE_GRACE).into(), future).map(Result::ok)
}
