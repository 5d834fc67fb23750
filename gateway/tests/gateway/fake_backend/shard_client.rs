//! The fake backend's `ShardClient`: it runs commands and queries synchronously on in-memory shards.

use std::future::pending;
use std::sync::Arc;
use std::time::{Duration, Instant};

use async_trait::async_trait;
use engine::access::AccessModeKind;
use engine::lane::{LaneTransfer, SyncLane};
use engine::lanes::{lane_shard, merge_lane_views};
use engine::view::ProductView;
use engine::{
    ApplyOutcome, AttemptCheck, BuyerId, Command, Event, IdempotencyFingerprint, KeyForCommand, KeyScope,
    KeyedAttempt, ProductFilter, ProductId, Proposal, Query, Refusal, ShardId, ShardResponse, UnixMillis,
    UnverifiedResult,
};
use futures_util::future::BoxFuture;
use futures_util::future::join_all;
use gateway::backend_api::{
    AttemptSubmission, CommandResult, CommandSubmission, EventPage, EventPosition, ReadEventsError,
    ShardClient, StateChanges, SubmitError, assign_ids,
};

use super::{FakeBackend, Fault, SHARD_COUNT, SHARD_SECRET};

#[async_trait]
impl ShardClient for FakeBackend {
    fn shard_count(&self) -> u16 {
        SHARD_COUNT
    }

    fn submit(&self, submission: CommandSubmission) -> BoxFuture<'_, Result<CommandResult, SubmitError>> {
        assert!(submission.command.order().is_none(), "`submit` does not find archived orders");
        self.state().last_date_us = submission.date_us;
        self.submit_for_order(submission)
    }

    async fn submit_as(
        &self,
        submission: CommandSubmission<KeyForCommand>,
    ) -> Result<CommandResult, SubmitError> {
        if !matches!(submission.command.unrecorded(), Command::AdjustStock(_) | Command::ChangeStock(_)) {
            return self.execute(submission.shard, submission.command, submission.scoped_key).await;
        }

        let key = submission.scoped_key.as_ref().expect("an adjustment has a key").key.key.clone();
        if self.state().refused_at.get(&key).is_some_and(|&refused_at| submission.date_us < refused_at) {
            return Err(SubmitError::Unavailable);
        }
        let result = self.execute(submission.shard, submission.command, submission.scoped_key).await?;
        if matches!(result, CommandResult::Refused(_)) {
            self.state().refused_at.insert(key, platform::micros_since_boot());
        }
        Ok(result)
    }

    fn submit_attempt(
        &self,
        mut attempt: KeyedAttempt,
        submission: AttemptSubmission,
    ) -> BoxFuture<'_, Result<CommandResult, SubmitError>> {
        self.state().last_date_us = submission.date_us;
        self.state().last_read_at_us = submission.read_at_us;
        assign_ids(submission.shard, std::slice::from_mut(&mut attempt));
        Box::pin(self.execute(submission.shard, attempt.command, Some(attempt.key)))
    }

    fn submit_attempts(
        &self,
        attempts: Vec<KeyedAttempt>,
        submission: AttemptSubmission,
    ) -> BoxFuture<'_, Vec<Result<CommandResult, SubmitError>>> {
        Box::pin(join_all(attempts.into_iter().map(|attempt| async move {
            let result =
                tokio::time::timeout_at(submission.deadline.into(), self.submit_attempt(attempt, submission));
            result.await.unwrap_or(Err(SubmitError::OutcomeUnknown))
        })))
    }

    fn is_open_to_all(&self, shard: ShardId, product: &ProductId) -> Option<bool> {
        let is_open = Refusal::NotAdmitted(AccessModeKind::Open);
        Some(self.state().shards[usize::from(shard.0)].is_crowd_refusal(product, &is_open))
    }

    fn knows_leader(&self, _: ShardId) -> bool {
        self.state().not_ready_reason.is_none()
    }

    fn refuse_unverified(
        &self,
        KeyedAttempt { command, key }: KeyedAttempt,
        submission: AttemptSubmission,
    ) -> BoxFuture<'_, UnverifiedResult> {
        Box::pin(async move {
            let scope_hash = key.scope_hash(&SHARD_SECRET, &command);
            let state = self.state();
            let mut check = AttemptCheck::new(&state.shards[usize::from(submission.shard.0)]);
            let refusal =
                check.refusal(command.reservation_attempt().expect("an attempt"), &scope_hash, None);
            refusal.map_or(UnverifiedResult::NotRefused, UnverifiedResult::Refused)
        })
    }

    async fn submit_for_order(&self, submission: CommandSubmission) -> Result<CommandResult, SubmitError> {
        self.execute(submission.shard, submission.command, submission.scoped_key).await
    }

    async fn nodes_with_retired_files(&self) -> Vec<u64> {
        Vec::new()
    }

    async fn erase_buyer(
        &self,
        buyer: &BuyerId,
        gives_up_limit: bool,
        _: Instant,
    ) -> Result<Result<(), Refusal>, SubmitError> {
        self.inject_next_fault().await?;
        let check = |shard: &engine::Shard| shard.query(&Query::CanErase(buyer.clone())).map(drop);
        let checked = if gives_up_limit { Ok(()) } else { self.state().shards.iter().try_for_each(check) };
        let erase = if gives_up_limit { Command::ForceEraseBuyer } else { Command::EraseBuyer };
        for shard in (0..SHARD_COUNT).filter(|_| checked.is_ok()) {
            self.apply(ShardId(shard), vec![Proposal::new(erase(buyer.clone()))]);
        }
        Ok(checked)
    }

    fn state_machine_version(&self, shard: ShardId) -> u16 {
        self.state().shards[usize::from(shard.0)].state_machine_version()
    }

    async fn revocations(&self, _: Instant) -> Option<Vec<engine::operator::Revocation>> {
        match self.state().shards[0].query(&Query::Revocations) {
            Ok(ShardResponse::Revocations(revocations)) => Some(revocations),
            _ => None,
        }
    }

    async fn query(
        &self,
        shard: ShardId,
        query: Query,
        _deadline: Instant,
    ) -> Result<Result<ShardResponse, Refusal>, SubmitError> {
        self.state().access.leader_query_count += 1;
        let injected_result = self.inject_next_fault().await?;
        Ok(injected_result.unwrap_or_else(|| self.state().shards[usize::from(shard.0)].query(&query)))
    }

    async fn challenge_secret(&self) -> Option<String> {
        Some("secret".to_owned())
    }

    fn queue_delay(&self, _: ShardId) -> Duration {
        self.state().command_queue_delay
    }

    fn cached_product(&self, product: &ProductId) -> Option<Arc<ProductView>> {
        let lanes: Vec<_> = self.state().shards.iter().filter_map(|shard| shard.product(product)).collect();
        merge_lane_views(&lanes).map(Arc::new)
    }

    fn lane_count(&self, product: &ProductId) -> u16 {
        self.cached_product(product).map_or(1, |product| product.terms.lane_count)
    }

    async fn sync_lanes(&self, product: &ProductId, _: Instant) -> Result<(), SubmitError> {
        if self.state().should_fail_lane_syncs {
            return Err(SubmitError::Unavailable);
        }
        let source = self.state().shards[usize::from(product.shard(SHARD_COUNT).0)].lane_terms(product);
        let source = source.expect("the product has lanes");
        for lane in 1..source.terms.lane_count {
            let command = Command::SyncLane(Box::new(SyncLane { lane, shared_state: source.clone() }));
            self.apply(lane_shard(product, lane, SHARD_COUNT), vec![Proposal::new(command)]);
        }
        Ok(())
    }

    async fn gather_units(&self, product: &ProductId, _: u64, _: Instant) -> Result<(), SubmitError> {
        (1..self.lane_count(product)).for_each(|lane| self.move_all_units(product, lane, 0));
        Ok(())
    }

    async fn wait_for_event_sequence(&self, _: ShardId, _: u64) -> Option<()> {
        Some(())
    }

    fn cached_products(
        &self,
        filter: &ProductFilter,
        after: Option<&ProductId>,
        limit: usize,
    ) -> Vec<Arc<ProductView>> {
        let mut products: Vec<ProductView> =
            self.state().shards.iter().flat_map(engine::Shard::products).collect();
        products.retain(|product| product.lane_index() == 0 && filter.matches(&product.id, &product.details));
        products.sort_by(|a, b| a.id.cmp(&b.id));
        let remaining = products.into_iter().filter(|product| after.is_none_or(|after| product.id > *after));
        remaining.take(limit).filter_map(|product| self.cached_product(&product.id)).collect()
    }

    async fn next_changes(&self) -> StateChanges {
        self.change_notify.notified().await;
        let changed_reservations = std::mem::take(&mut self.state().changed_reservations);
        StateChanges::Known { products_changed: true, changed_reservations }
    }

    async fn read_events(
        &self,
        shard: ShardId,
        position: EventPosition,
        limit: usize,
    ) -> Result<EventPage, ReadEventsError> {
        let mut state = self.state();
        let (shard_state, retained_events) =
            (&state.shards[usize::from(shard.0)], &state.retained_events[usize::from(shard.0)]);
        let after_sequence = match position {
            EventPosition::Oldest => shard_state.journal_start_cursor(),
            EventPosition::Newest => shard_state.event_sequence(),
            EventPosition::After(sequence) if sequence < shard_state.journal_start_cursor() => {
                return Err(ReadEventsError::NoLongerRetained);
            }
            EventPosition::After(sequence) => sequence,
        };
        let unread =
            &retained_events[retained_events.partition_point(|event| event.sequence <= after_sequence)..];
        let (mut events, erasures): (Vec<Event>, _) =
            (unread.iter().take(limit).cloned().collect(), shard_state.erased_buyers());
        events.iter_mut().for_each(|event| _ = erasures.redact_event(event));
        state.read_event_count += events.len();
        Ok(EventPage { after_sequence, events })
    }

    async fn last_loss_id(&self, shard: ShardId) -> u32 {
        self.state().shards[usize::from(shard.0)].recovery().last_loss_id()
    }

    async fn stream_url_key(&self, shard: ShardId) -> Option<[u8; 32]> {
        Some([u8::try_from(shard.0).expect("shard id fits in u8"); 32])
    }

    fn access_code_key(&self, _: ShardId) -> Option<[u8; 32]> {
        Some([9; 32])
    }
}

impl FakeBackend {
    /// Moves all available units from the lane `from` to the lane `to`. A lane is one shard's share of a
    /// product's stock.
    pub(crate) fn move_all_units(&self, product: &ProductId, from: u16, to: u16) {
        let [source, target] = [from, to].map(|lane| lane_shard(product, lane, SHARD_COUNT));
        let view = self.state().shards[usize::from(source.0)].lane_view(product).expect("the lane exists");
        let transfer_number = view.transfer_states[usize::from(to)].last_sent_number + 1;
        let transfer = LaneTransfer {
            product: product.clone(),
            from,
            to,
            number: transfer_number,
            units: view.stock.available,
        };
        self.apply(source, vec![Proposal::new(Command::SendUnits(transfer.clone()))]);
        self.apply(target, vec![Proposal::new(Command::ReceiveUnits(transfer.clone()))]);
        self.apply(source, vec![Proposal::new(Command::SettleUnits(transfer))]);
    }

    pub(crate) fn set_lane_syncs_failing(&self, should_fail: bool) {
        self.state().should_fail_lane_syncs = should_fail;
    }

    pub(crate) fn product_view(&self, id: &str) -> ProductView {
        let id = id.parse().expect("valid product id");
        self.cached_product(&id).map(|product| (*product).clone()).expect("the product exists")
    }

    /// Appends `count` copies of a shard's newest event, a second apart, to the list that `read_events`
    /// reads. The shard's own state does not include the copies.
    pub(crate) fn repeat_newest_event(&self, shard: ShardId, count: u64) {
        let retained_events = &mut self.state().retained_events[usize::from(shard.0)];
        let newest = retained_events.last().expect("an event").clone();
        retained_events.extend((1..=count).map(|offset| Event {
            sequence: newest.sequence + offset,
            occurred_at: UnixMillis(newest.occurred_at.0 + offset * 1_000),
            ..newest.clone()
        }));
    }

    pub(crate) fn events_read(&self) -> usize {
        self.state().read_event_count
    }

    /// Applies the next fault that the test has queued. Returns `None` if the call is to proceed normally.
    pub(super) async fn inject_next_fault(
        &self,
    ) -> Result<Option<Result<ShardResponse, Refusal>>, SubmitError> {
        match self.next_fault() {
            None => {}
            Some(Fault::Error(error)) => return Err(error),
            Some(Fault::Refused(refusal)) => return Ok(Some(Err(refusal))),
            Some(Fault::Response(response)) => return Ok(Some(Ok(response))),
            Some(Fault::Panic) => panic!("injected panic"),
            Some(Fault::Hang) => pending().await,
            Some(Fault::Blocked(gate)) => gate.arrive_and_wait().await,
        }
        Ok(None)
    }

    async fn execute(
        &self,
        shard: ShardId,
        command: Command,
        key: Option<impl KeyScope>,
    ) -> Result<CommandResult, SubmitError> {
        Ok(match self.inject_next_fault().await? {
            None => self.apply_command(shard, command, key),
            Some(Ok(response)) => CommandResult::Done { response, replayed: false },
            Some(Err(refusal)) => CommandResult::Refused(refusal),
        })
    }

    pub(crate) fn apply_command(
        &self,
        shard: ShardId,
        command: Command,
        scoped_key: Option<impl KeyScope>,
    ) -> CommandResult {
        self.state().last_command = Some(command.clone());
        let key_fingerprint =
            scoped_key.map(|scoped_key| IdempotencyFingerprint::new(&SHARD_SECRET, &scoped_key, &command));
        let proposal = Proposal { command, key_fingerprint, not_after: UnixMillis::NEVER };
        let outcome = self.apply(shard, vec![proposal]).pop().expect("one outcome per proposal");
        let (success, replayed) = match outcome {
            ApplyOutcome::Done(done) => (done, false),
            ApplyOutcome::Replayed(done) => (done, true),
            ApplyOutcome::Refused(refusal) => return CommandResult::Refused(refusal),
        };
        CommandResult::Done {
            response: self.state().shards[usize::from(shard.0)].response(&success),
            replayed,
        }
    }
}
