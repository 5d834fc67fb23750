//! Simulates the operator of one sale that uses a queue, a waitlist or a draw. The operator starts the sale,
//! changes queue settings and adjusts stock. It also submits the signature from the public randomness beacon
//! that decides a draw's winners.

use std::rc::Rc;

use engine::access::{
    AccessCommand, AccessMode, AccessModeKind, DrawPhase, DrawSettings, DrawView, QueuePatch, QueueSettings,
};
use engine::command::{ChangeGroup, GroupChange, SaveProduct};
use engine::sale::DrawClosing;
use engine::{Command, DurationMillis, ProductDetails, Query, ShardResponse, UnixMillis};

use super::{AccessSale, BUYERS_PER_SALE, SaleKind, buyer_id, into_response};
use crate::clients::client::SimClient;
use crate::clients::shop_operator::adjust_stock;

/// Runs the operator until the simulation stops its clients and no draw is waiting for the operator to submit
/// a signature.
pub(in crate::clients) async fn run(client: SimClient, sale: Rc<AccessSale>) {
    let operator = AccessOperator { client, sale };
    let (client, sale, mut action_number) = (&operator.client, &operator.sale, 0);
    // Retry the setup, because during a rolling upgrade its commands are refused until every node supports
    // them.
    while client.may_start_work() && !sale.is_configured.get() {
        client.sleep_random_ms(200, 600).await;
        sale.is_configured.set(operator.create_products().await && operator.start_sale(false).await);
    }
    while client.may_start_work() {
        client.sleep_random_ms(200, 1_200).await;
        action_number += 1;
        operator.run_random_action(action_number).await;
    }
    while sale.kind == SaleKind::Draw
        && sale.randomness_beacon.relay_delay_ms.is_none()
        && !operator.submit_beacon_signature().await
    {
        client.sleep_random_ms(100, 500).await;
    }
}

struct AccessOperator {
    client: SimClient,
    sale: Rc<AccessSale>,
}

impl AccessOperator {
    /// Returns whether all products were created.
    async fn create_products(&self) -> bool {
        for product in &self.sale.products {
            // A draw's default of twelve hours would outlast the run.
            let has_own_duration = self.client.rng.percent_chance(70) || self.sale.kind == SaleKind::Draw;
            let offer_duration = has_own_duration.then(|| self.random_duration());
            let details = ProductDetails {
                buyer_can_edit: true,
                has_waitlist: true,
                offer_duration,
                ..ProductDetails::default()
            };
            let save = SaveProduct {
                put: product.put_command.clone(),
                details,
                inherited: Default::default(),
                paused: None,
            };
            let result = self.client.submit(product.shard, Command::SaveProduct(Box::new(save)), None).await;
            if result.and_then(into_response).is_none() {
                return false;
            }
        }
        true
    }

    /// Sets up a new queue, draw or open sale, depending on the sale's kind. Returns whether that succeeded.
    async fn start_sale(&self, force: bool) -> bool {
        let rng = &self.client.rng;
        let mode = match self.sale.kind {
            SaleKind::Waitlist => AccessMode::Open,
            SaleKind::Queue => AccessMode::Queue(QueueSettings {
                max_active: *rng.choose(&[1, 2, 3]),
                admit_per_minute: *rng.choose(&[None, Some(120), Some(600)]),
                admission_duration: self.random_duration(),
                opens_at: rng.percent_chance(85).then(|| self.random_future_time(500, 3_000)),
                max_waiting: *rng.choose(&[4, 100, 100]),
                paused: false,
                message: None,
            }),
            SaleKind::Draw => {
                let closes_at = self.random_future_time(2_000, 5_000);
                AccessMode::Draw(DrawSettings {
                    opens_at: rng.percent_chance(50).then(|| self.random_future_time(0, 1_000)),
                    closes_at,
                    beacon_round: self
                        .sale
                        .randomness_beacon
                        .round_at_or_after(closes_at.after(DurationMillis(200))),
                    extension: Default::default(),
                    offer_duration: rng.percent_chance(50).then(|| self.random_duration()),
                    message: None,
                })
            }
        };
        self.set_access_mode(mode, force).await
    }

    async fn run_random_action(&self, action_number: u64) {
        let (client, rng) = (&self.client, &self.client.rng);
        let product = rng.choose(&self.sale.products);
        if rng.percent_chance(40) {
            adjust_stock(client, product, action_number).await;
        }
        let query_result = self.sale.query(client, Query::Access(self.sale.group.clone())).await;
        let Some(ShardResponse::Access(view)) = query_result.and_then(into_response) else { return };
        let draw = view.draw.as_ref().filter(|_| view.mode == AccessModeKind::Draw);
        match (view.mode, rng.below(100)) {
            (_, 0..4) => _ = self.submit(AccessCommand::ClearWaitlist(product.id.clone())).await,
            (_, 4..10) => {
                client.submit(product.shard, Command::PauseProduct(product.id.clone()), None).await;
                client.sleep_random_ms(0, 1_000).await;
                client.submit(product.shard, Command::ResumeProduct(product.id.clone()), None).await;
            }
            (_, 10..16) => _ = self.set_access_mode(AccessMode::Open, rng.percent_chance(30)).await,
            (AccessModeKind::Open, _) => _ = self.start_sale(rng.percent_chance(70)).await,
            (AccessModeKind::Queue, 16..60) => self.change_queue_randomly().await,
            // Try to replace the draw after the beacon's signature is due. The shard must refuse, because the
            // operator could already know the winners.
            (AccessModeKind::Draw, 16..30) if draw.is_some_and(|draw| self.is_beacon_round_due(draw)) => {
                self.start_sale(true).await;
            }
            // This can race with the close of entries, and with a new draw.
            (AccessModeKind::Draw, 30..42) => self.move_draw().await,
            (AccessModeKind::Draw, 42..60)
                if draw.is_some_and(|draw| draw.progress.phase == DrawPhase::Open) =>
            {
                _ = self.start_sale(false).await;
            }
            // This can race with the close of entries.
            (AccessModeKind::Draw, 60..80)
                if draw.is_some_and(|draw| draw.progress.phase == DrawPhase::Open) =>
            {
                let buyers = vec![buyer_id(&self.sale, rng.below(BUYERS_PER_SALE))];
                self.submit(AccessCommand::ExcludeEntrants {
                    group: self.sale.group.clone(),
                    extension: Default::default(),
                    buyers,
                })
                .await;
            }
            // Submit the signature unless the shard's leader can fetch it from a beacon relay without delay.
            // If the relay is slow, the operator and the leader may both submit it.
            (AccessModeKind::Draw, _) if self.sale.randomness_beacon.relay_delay_ms != Some(0) => {
                _ = self.submit_beacon_signature().await
            }
            _ => {}
        }
    }

    async fn move_draw(&self) {
        let closes_at = self.random_future_time(1_000, 4_000);
        let beacon_round =
            self.sale.randomness_beacon.round_at_or_after(closes_at.after(DurationMillis(200)));
        let mut command = ChangeGroup::new(self.sale.group.clone(), GroupChange::default());
        command.extension.draw = Some(Box::new(DrawClosing { closes_at, beacon_round }));
        self.client.submit(self.sale.shard, Command::ChangeGroup(command), None).await;
    }

    async fn change_queue_randomly(&self) {
        let (rng, group) = (&self.client.rng, &self.sale.group);
        let change = |patch| self.submit(AccessCommand::ChangeQueue(group.clone(), patch));
        match rng.below(3) {
            0 => {
                change(QueuePatch { paused: Some(true), ..QueuePatch::default() }).await;
                self.client.sleep_random_ms(0, 1_000).await;
                change(QueuePatch { paused: Some(false), ..QueuePatch::default() }).await;
            }
            1 => {
                let max_active = Some(*rng.choose(&[1, 2, 3]));
                let admission_duration = rng.percent_chance(50).then(|| self.random_duration());
                change(QueuePatch { max_active, admission_duration, ..QueuePatch::default() }).await;
            }
            _ => {
                let buyer = |_| buyer_id(&self.sale, rng.below(BUYERS_PER_SALE));
                let buyers = (0..rng.in_range(1..=2)).map(buyer).collect();
                let expires_at = rng.percent_chance(50).then(|| self.random_future_time(500, 3_000));
                self.submit(AccessCommand::Admit { group: group.clone(), buyers, expires_at }).await;
            }
        }
    }

    /// Submits the beacon's signature if a draw needs it and the beacon has published it. Returns `true` once
    /// no draw needs a signature.
    async fn submit_beacon_signature(&self) -> bool {
        let query = Query::Access(self.sale.group.clone());
        let Some(result) = self.sale.query(&self.client, query).await else { return false };
        let Some(ShardResponse::Access(view)) = into_response(result) else { return true };
        let Some(draw) = view.draw.filter(|draw| draw.progress.phase < DrawPhase::Allocating) else {
            return true;
        };
        self.is_beacon_round_due(&draw) && {
            let signature = self.sale.randomness_beacon.signer.sign(draw.settings.beacon_round.round);
            self.submit(AccessCommand::RevealDraw { draw: draw.id, signature }).await
        }
    }

    async fn set_access_mode(&self, mode: AccessMode, force: bool) -> bool {
        self.submit(AccessCommand::SetMode { group: self.sale.group.clone(), mode, force }).await
    }

    /// Returns whether `command` succeeded.
    async fn submit(&self, command: AccessCommand) -> bool {
        self.sale.submit(&self.client, command).await.is_some()
    }

    fn is_beacon_round_due(&self, draw: &DrawView) -> bool {
        draw.settings.beacon_round.due_at.0 <= self.client.unix_millis()
    }

    fn random_future_time(&self, min_ms: u64, max_ms: u64) -> UnixMillis {
        UnixMillis(self.client.unix_millis() + self.client.rng.in_range(min_ms..=max_ms))
    }

    fn random_duration(&self) -> DurationMillis {
        DurationMillis(self.client.rng.in_range(1_000..=2_500))
    }
}
