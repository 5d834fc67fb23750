//! Decides when the inbox's requests reach the core, and so the order in which they get units.
//!
//! They pass in the order of their arrival, with two exceptions (ADR 44 and 45). A term starts with a [`Lineup`], and this node's
//! own requests wait while its followers learn that a product is available again.

use std::time::Duration;

use actix::{AsyncContext, Context};

use super::InventoryActor;
use crate::replica::shard::clock::ClockReading;
use crate::replica::shard::inbox::{Origin, RequestGroup};
use crate::replica::shard::lineup::Lineup;
use crate::replica::shard::message::ShardMessage;

impl InventoryActor {
    /// Passes the oldest requests to the core, roughly `limit` of them. Returns whether more are queued.
    pub(super) fn pass_requests_to_core(&mut self, limit: usize) -> bool {
        let (request_groups, has_more) = self.deps.inbox.take_requests(limit);
        for group in request_groups {
            match &mut self.delayed_requests {
                Some(delayed) if group.origin == Origin::ThisNode => delayed.push(group),
                _ => self.pass_group(group),
            }
        }
        has_more
    }

    /// Passes every request to the core, including those that would wait.
    pub(super) fn pass_all_requests(&mut self) {
        self.end_lineup();
        self.pass_delayed_requests();
        self.pass_requests_to_core(usize::MAX);
    }

    pub(super) fn delay_own_requests(&mut self, ctx: &mut Context<InventoryActor>, delay: Duration) {
        if self.delayed_requests.is_some() {
            return;
        }

        self.delayed_requests = Some(Vec::new());
        ctx.run_later(delay, |actor, ctx| {
            actor.pass_delayed_requests();
            actor.flush(ctx, ClockReading::now());
        });
    }

    fn pass_delayed_requests(&mut self) {
        for group in self.delayed_requests.take().into_iter().flatten() {
            self.pass_group(group);
        }
    }

    fn pass_group(&mut self, mut group: RequestGroup) {
        if let Some(lineup) = &mut self.lineup {
            lineup.take_from(self.core.engine(), &mut group.requests, ClockReading::now().since_boot_us);
        }
        self.admit_group(group);
    }

    pub(super) fn start_lineup(&mut self, ctx: &mut Context<InventoryActor>) {
        // The lineup of a term that has just ended serves for this one too.
        if self.lineup.is_some() {
            return;
        }

        let reading = ClockReading::now();
        let round_trip = self.deps.peers.round_trips().into_values().max().unwrap_or_default();
        self.lineup = Some(Lineup::start(
            self.core.log_time(reading),
            reading.since_boot_us,
            self.deps.heartbeat,
            round_trip,
        ));
        ctx.run_later(Duration::ZERO, InventoryActor::end_lineup_when_due);
    }

    fn end_lineup_when_due(&mut self, ctx: &mut Context<InventoryActor>) {
        let now_us = ClockReading::now().since_boot_us;
        let Some(time_left) = self.lineup.as_ref().and_then(|lineup| lineup.time_left(now_us)) else {
            self.end_lineup();
            return self.flush(ctx, ClockReading::now());
        };

        ctx.run_later(time_left, |actor, ctx| {
            // What has reached the inbox belongs to the lineup, even if this thread is late.
            actor.drain_inbox(ctx);
            actor.end_lineup_when_due(ctx);
        });
    }

    fn end_lineup(&mut self) {
        if let Some((arrived_at_us, requests)) = self.lineup.take().and_then(Lineup::end) {
            self.admit_group(RequestGroup { arrived_at_us, origin: Origin::Peer, requests });
        }
    }

    fn admit_group(&mut self, RequestGroup { arrived_at_us, origin, requests }: RequestGroup) {
        #[cfg(feature = "simulation")]
        crate::replica::simulation::on_requests(self.deps.shard, &requests);
        let is_leadership_confirmed = origin == Origin::ConfirmingPeer;
        let message = ShardMessage::Requests { arrived_at_us, is_leadership_confirmed, requests };
        // Read the clock again, because the preceding work may have been slow.
        self.core.on_message(ClockReading::now(), message, &mut self.actions);
    }
}
