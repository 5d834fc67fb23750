//! The reference copy of a shard, against which the simulation checks replicas and responses. It holds every
//! log entry that any replica has applied, and the resulting state.

use std::collections::BTreeMap;

use engine::command::Reserve;
use engine::view::{ProductView, ReservationStatus};
use engine::{
    ApplyOutcome, Batch, BuyerId, Event, EventPayload, OrderId, ProductId, ProductStatus, ReservationId,
    Shard, ShardId, Stock, UnixMillis,
};
use raft::types::{LeaderId, LogId};

use super::access::AccessCheck;
use super::buyer_limit::BuyerLimitCheck;
use super::orders::{OrderHistory, erase_buyer_from_event};
use super::value_history::ValueHistory;
use super::write_id::{WriteId, reservation_request_of};

/// A log entry as it was first applied by any replica.
#[derive(Debug)]
pub(crate) struct ReferenceEntry {
    pub(crate) log_id: LogId,
    /// When a replica first applied the entry. Clients can observe the entry from then on.
    pub(crate) applied_at_ms: u64,
    /// Expected state hash after this entry.
    pub(crate) state_hash: u64,
    batch: Option<Batch>,
}

/// The log index and outcome of a reservation request.
#[derive(Clone, Debug)]
pub(crate) struct LoggedReserveRequest {
    pub(crate) log_index: u64,
    pub(crate) outcome: ApplyOutcome,
}

/// The reference log and state of a shard, with indexes for checking the responses that clients received.
pub(crate) struct ReferenceShard {
    state: Shard,
    entries: BTreeMap<u64, ReferenceEntry>,
    /// Logged reservation requests by reservation id. A request that was sent more than once can appear
    /// several times.
    pub(crate) reserve_requests: BTreeMap<ReservationId, Vec<LoggedReserveRequest>>,
    /// The log index of each write that can be acknowledged to a client.
    pub(crate) write_indexes: BTreeMap<WriteId, u64>,
    pub(crate) stock_history: BTreeMap<ProductId, ValueHistory<Stock>>,
    /// The units for which each product's stock and quotas had room.
    pub(crate) room_history: BTreeMap<ProductId, ValueHistory<u64>>,
    /// Only products without lanes.
    pub(crate) product_status_history: BTreeMap<ProductId, ValueHistory<ProductStatus>>,
    pub(crate) is_hidden_history: BTreeMap<ProductId, ValueHistory<bool>>,
    /// Whether the whole shard was paused at some time.
    pub(crate) is_restored: bool,
    pub(crate) reservation_status_history: BTreeMap<ReservationId, ValueHistory<ReservationStatus>>,
    /// The log index at which each order was created.
    pub(crate) order_creation_indexes: BTreeMap<OrderId, u64>,
    /// Checks per-buyer limits by tracking the units that each buyer holds or has bought of each product.
    pub(crate) buyer_limit_check: BuyerLimitCheck,
    /// Every event, in order.
    events: Vec<Event>,
    /// The log index at which each buyer's personal data was first erased. Simulated buyers place no orders
    /// after their erasure.
    pub(crate) erasure_indexes: BTreeMap<BuyerId, u64>,
    order_history: Option<OrderHistory>,
    /// The checker for queues, waitlists and draws. `None` in simulation runs that use none of these.
    pub(super) access_check: Option<AccessCheck>,
}

/// The effects of a newly applied entry.
pub(crate) struct LogEntryEffects<'a> {
    pub(crate) leader: LeaderId,
    pub(crate) batch: &'a Batch,
    pub(crate) outcomes: Vec<ApplyOutcome>,
    pub(crate) events: Vec<Event>,
    pub(crate) changed_products: Vec<ProductView>,
    pub(crate) limit_violations: Vec<String>,
}

impl ReferenceShard {
    pub(crate) fn new(shard: ShardId) -> ReferenceShard {
        ReferenceShard {
            state: Shard::new(shard),
            entries: BTreeMap::new(),
            reserve_requests: BTreeMap::new(),
            write_indexes: BTreeMap::new(),
            stock_history: BTreeMap::new(),
            room_history: BTreeMap::new(),
            product_status_history: BTreeMap::new(),
            is_hidden_history: BTreeMap::new(),
            is_restored: false,
            reservation_status_history: BTreeMap::new(),
            order_creation_indexes: BTreeMap::new(),
            buyer_limit_check: BuyerLimitCheck::default(),
            events: Vec::new(),
            erasure_indexes: BTreeMap::new(),
            order_history: None,
            access_check: None,
        }
    }

    /// Returns the state that all replicas must reach.
    pub(crate) fn state(&self) -> &Shard {
        &self.state
    }

    /// Replaces the state after the last entry with its paused restore.
    pub(super) fn mark_restored(&mut self) {
        self.state.mark_restored(true);
        self.is_restored = true;
        self.entries.values_mut().next_back().expect("the backup has an entry").state_hash =
            self.state.state_hash();
    }

    /// Starts to track the state of each order. Call this before any order is archived.
    pub(super) fn start_order_history(&mut self) {
        self.order_history = Some(OrderHistory::new(&self.state.snapshot(), self.last_index_at(u64::MAX)));
    }

    pub(crate) fn order_history(&self) -> Option<&OrderHistory> {
        self.order_history.as_ref()
    }

    pub(super) fn events_after(&self, after_sequence: u64) -> &[Event] {
        &self.events[self.events.partition_point(|event| event.sequence <= after_sequence)..]
    }

    /// Checks that `event` equals the committed event with the number `sequence`. Returns whether its buyer
    /// data was redacted. Redaction is required if the buyer's personal data was erased at or before
    /// `read_index`, which is the earliest log index at which the event can have been read.
    pub(crate) fn check_event(&self, sequence: u64, event: &Event, read_index: u64) -> Result<bool, String> {
        let committed = self
            .events_after(sequence - 1)
            .first()
            .ok_or_else(|| format!("{event:?} was never committed"))?;
        let mut redacted = committed.clone();
        let erasure_index =
            erase_buyer_from_event(&mut redacted).and_then(|buyer| self.erasure_indexes.get(&buyer).copied());
        match erasure_index {
            Some(_) if *event == redacted => Ok(true),
            Some(index) if index <= read_index => {
                Err(format!("expected {redacted:?} after an erasure, got {event:?}"))
            }
            _ if event == committed => Ok(false),
            _ => Err(format!("expected {committed:?}, got {event:?}")),
        }
    }

    /// Returns the highest index that any replica has applied, or 0 if there is none.
    pub(crate) fn last_index(&self) -> u64 {
        self.entries.last_key_value().map_or(0, |(index, _)| *index)
    }

    /// Returns the highest index that any replica had applied at `time`.
    pub(crate) fn last_index_at(&self, time: u64) -> u64 {
        let mut visible = self.entries.iter().rev().skip_while(|(_, entry)| entry.applied_at_ms > time);
        visible.next().map_or(0, |(index, _)| *index)
    }

    /// Returns the log time of the last batch up to `index`.
    pub(super) fn log_time_at(&self, index: u64) -> Option<UnixMillis> {
        self.entries.range(..=index).rev().find_map(|(_, entry)| Some(entry.batch.as_ref()?.now))
    }

    /// Returns the first index in `from..=to` at which the state machine refused the request for
    /// `reservation`.
    pub(crate) fn first_refusal_index(&self, reservation: ReservationId, from: u64, to: u64) -> Option<u64> {
        let requests = self.reserve_requests.get(&reservation)?.iter();
        let mut refusals = requests.filter(|request| matches!(request.outcome, ApplyOutcome::Refused(_)));
        refusals.find(|request| (from..=to).contains(&request.log_index)).map(|request| request.log_index)
    }

    /// Reads the log, because the state forgets final reservations.
    pub(crate) fn logged_request(&self, reservation: ReservationId) -> Option<&Reserve> {
        let index = self.reserve_requests.get(&reservation)?.first()?.log_index;
        let proposals = self.entry(index)?.batch.as_ref()?.proposals.iter();
        proposals
            .filter_map(|it| reservation_request_of(&it.command))
            .find(|it| it.reservation == reservation)
    }

    pub(crate) fn entry(&self, index: u64) -> Option<&ReferenceEntry> {
        self.entries.get(&index)
    }

    /// Returns the state hashes after the entry at `index` and after each later one.
    pub(crate) fn hashes_from(&self, index: u64) -> Vec<u64> {
        self.entries.range(index..).map(|(_, entry)| entry.state_hash).collect()
    }

    /// Records that a replica applied an entry. Returns the entry's effects if it has a batch of commands and
    /// no replica applied it before. Fails if the entry conflicts with the reference log.
    pub(crate) fn on_applied(
        &mut self,
        now: u64,
        log_id: LogId,
        batch: Option<&Batch>,
    ) -> Result<Option<LogEntryEffects<'_>>, String> {
        let index = log_id.index;
        if let Some(existing) = self.entries.get(&index) {
            if existing.log_id == log_id && existing.batch.as_ref() == batch {
                return Ok(None);
            }
            let first = existing.log_id;
            return Err(format!(
                "conflicting entries at one index: {first} was applied first, then {log_id}"
            ));
        }
        if let Some((last_index, _)) = self.entries.last_key_value()
            && last_index + 1 != index
        {
            return Err(format!(
                "{log_id} was applied, but no replica has applied the entry after {last_index}"
            ));
        }
        let (mut outcomes, mut events) = (Vec::new(), Vec::new());
        if let Some(batch) = batch {
            self.state.apply(batch, &mut outcomes, &mut events);
            // The state queues payment task changes and encoded events for a real node to process. Nothing
            // processes them here, so discard them before they accumulate.
            drop((self.state.take_changed_tasks(), self.state.take_event_blocks()));
        }
        let entry = ReferenceEntry {
            log_id,
            applied_at_ms: now,
            state_hash: self.state.state_hash(),
            batch: batch.cloned(),
        };
        self.entries.insert(index, entry);
        let changed_products = self.state.take_changed_products();
        self.record_effects(index, batch, &outcomes, &events, &changed_products);
        let limit_violations = self.buyer_limit_check.violations(&changed_products);
        let batch = self.entries.get(&index).and_then(|entry| entry.batch.as_ref());
        let leader = log_id.leader_id;
        Ok(batch.map(|batch| LogEntryEffects {
            leader,
            batch,
            outcomes,
            events,
            changed_products,
            limit_violations,
        }))
    }

    fn record_effects(
        &mut self,
        log_index: u64,
        batch: Option<&Batch>,
        outcomes: &[ApplyOutcome],
        events: &[Event],
        changed_products: &[ProductView],
    ) {
        let proposals = batch.into_iter().flat_map(|batch| &batch.proposals);
        for (proposal, outcome) in proposals.zip(outcomes) {
            if let Some(reserve) = reservation_request_of(&proposal.command) {
                let record = LoggedReserveRequest { log_index, outcome: outcome.clone() };
                self.reserve_requests.entry(reserve.reservation).or_default().push(record);
            }
            if let ApplyOutcome::Done(done) = outcome
                && let Some(write) = WriteId::from_success(&proposal.command, done)
            {
                self.write_indexes.entry(write).or_insert(log_index);
            }
        }
        for view in changed_products {
            self.stock_history.entry(view.id.clone()).or_default().push(log_index, view.stock);
            self.room_history.entry(view.id.clone()).or_default().push(log_index, view.room().available);
            self.is_hidden_history
                .entry(view.id.clone())
                .or_default()
                .push(log_index, !view.details.is_public());
            if view.terms.lane_count <= 1 {
                self.product_status_history.entry(view.id.clone()).or_default().push(log_index, view.status);
            }
        }
        for event in events {
            match &event.payload {
                EventPayload::Reservation(view) => {
                    self.reservation_status_history.entry(view.id).or_default().push(log_index, view.status);
                }
                EventPayload::Order(view) => {
                    self.order_creation_indexes.entry(view.id).or_insert(log_index);
                }
                EventPayload::Erasure(buyer) => {
                    self.erasure_indexes.entry(buyer.clone()).or_insert(log_index);
                }
                _ => {}
            }
            self.events.push(event.clone());
            self.order_history.iter_mut().for_each(|history| history.on_event(log_index, event));
            self.buyer_limit_check.on_event(log_index, event);
        }
    }
}
