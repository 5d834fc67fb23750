//! The operator of one sale with a queue, a waitlist or a draw (lottery). It sets the mode, changes the
//! queue, restocks, and submits the randomness beacon's signature, which decides a draw.

use std::rc::Rc;

use engine::access::{
    AccessCommand, DrawPhase, DrawSettings, DrawView, Mode, ModeKind, QueuePatch, QueueSettings,
};
use engine::command::SaveProduct;
use engine::{Command, Details, LogDuration, LogTime, Query, ShardResponse};

use super::{AccessSale, BUYERS_PER_SALE, SaleKind, buyer_id, response_in};
use crate::clients::client::SimClient;
use crate::clients::operator::adjust_stock;

/// Runs the operator until the clients are stopped and no draw still needs it to submit a signature.
pub(in crate::clients) async fn run(client: SimClient, sale: Rc<AccessSale>) {
    let operator = Operator { client, sale };
    let (client, sale, mut round) = (&operator.client, &operator.sale, 0);
    // During a rolling upgrade, these commands are refused until every node supports them.
    while client.may_start_work() && !sale.is_ready.get() {
        client.pause(200, 600).await;
        sale.is_ready.set(operator.create_products().await && operator.start_sale(false).await);
    }
    while client.may_start_work() {
        client.pause(200, 1_200).await;
        round += 1;
        operator.manage(round).await;
    }
    while sale.kind == SaleKind::Draw && sale.beacon.relay_delay_ms.is_none() && !operator.reveal().await {
        client.pause(100, 500).await;
    }
}

struct Operator {
    client: SimClient,
    sale: Rc<AccessSale>,
}

impl Operator {
    /// Returns whether all products were created.
    async fn create_products(&self) -> bool {
        for product in &self.sale.products {
            let offer = self.client.rng.percent(70).then(|| self.random_duration());
            let details = Details { buyer_can_edit: true, waitlist: true, offer, ..Details::default() };
            let save = SaveProduct { put: product.put.clone(), details, paused: None };
            let result = self.client.submit(product.shard, Command::SaveProduct(Box::new(save)), None).await;
            if result.and_then(response_in).is_none() {
                return false;
            }
        }
        true
    }

    /// Starts a new queue or draw, and returns whether that succeeded.
    async fn start_sale(&self, force: bool) -> bool {
        let rng = &self.client.rng;
        let mode = match self.sale.kind {
            SaleKind::Waitlist => Mode::Open,
            SaleKind::Queue => Mode::Queue(QueueSettings {
                max_active: *rng.choose(&[1, 2, 3]),
                admit_per_minute: *rng.choose(&[None, Some(120), Some(600)]),
                admission: self.random_duration(),
                opens_at: rng.percent(85).then(|| self.time_in(500, 3_000)),
                max_waiting: *rng.choose(&[4, 100, 100]),
                paused: false,
                message: None,
            }),
            SaleKind::Draw => {
                let closes_at = self.time_in(2_000, 5_000);
                Mode::Draw(DrawSettings {
                    opens_at: rng.percent(50).then(|| self.time_in(0, 1_000)),
                    closes_at,
                    beacon: self.sale.beacon.round_at_or_after(closes_at.after(LogDuration(200))),
                    offer: rng.percent(50).then(|| self.random_duration()),
                    message: None,
                })
            }
        };
        self.set_mode(mode, force).await
    }

    async fn manage(&self, round: u64) {
        let (client, rng) = (&self.client, &self.client.rng);
        let product = rng.choose(&self.sale.products);
        if rng.percent(40) {
            adjust_stock(client, product, round).await;
        }
        let read = self.sale.query(client, Query::Access(self.sale.group.clone())).await;
        let Some(ShardResponse::Access(view)) = read.and_then(response_in) else { return };
        let draw = view.draw.as_ref().filter(|_| view.mode == ModeKind::Draw);
        match (view.mode, rng.below(100)) {
            (_, 0..4) => _ = self.submit(AccessCommand::ClearWaitlist(product.id.clone())).await,
            (_, 4..10) => {
                client.submit(product.shard, Command::PauseProduct(product.id.clone()), None).await;
                client.pause(0, 1_000).await;
                client.submit(product.shard, Command::ResumeProduct(product.id.clone()), None).await;
            }
            (_, 10..16) => _ = self.set_mode(Mode::Open, rng.percent(30)).await,
            (ModeKind::Open, _) => _ = self.start_sale(rng.percent(70)).await,
            (ModeKind::Queue, 16..60) => self.manage_queue().await,
            // Once the beacon's signature is due, the operator could compute the result. The shard must then
            // refuse to replace the draw.
            (ModeKind::Draw, 16..30) if draw.is_some_and(|draw| self.is_due(draw)) => {
                self.start_sale(true).await;
            }
            // If the leader fetches the signature late, the operator and the leader may both submit it.
            (ModeKind::Draw, _) if self.sale.beacon.relay_delay_ms != Some(0) => _ = self.reveal().await,
            _ => {}
        }
    }

    async fn manage_queue(&self) {
        let (rng, group) = (&self.client.rng, &self.sale.group);
        let change = |patch| self.submit(AccessCommand::ChangeQueue(group.clone(), patch));
        match rng.below(3) {
            0 => {
                change(QueuePatch { paused: Some(true), ..QueuePatch::default() }).await;
                self.client.pause(0, 1_000).await;
                change(QueuePatch { paused: Some(false), ..QueuePatch::default() }).await;
            }
            1 => {
                let max_active = Some(*rng.choose(&[1, 2, 3]));
                let admission = rng.percent(50).then(|| self.random_duration());
                change(QueuePatch { max_active, admission, ..QueuePatch::default() }).await;
            }
            _ => {
                let buyer = |_| buyer_id(&self.sale, rng.below(BUYERS_PER_SALE));
                let buyers = (0..rng.in_range(1..=2)).map(buyer).collect();
                let expires_at = rng.percent(50).then(|| self.time_in(500, 3_000));
                self.submit(AccessCommand::Admit { group: group.clone(), buyers, expires_at }).await;
            }
        }
    }

    /// Submits the beacon's signature if the draw waits for it and it is due. Returns `true` once no draw
    /// needs a signature.
    async fn reveal(&self) -> bool {
        let query = Query::Access(self.sale.group.clone());
        let Some(result) = self.sale.query(&self.client, query).await else { return false };
        let Some(ShardResponse::Access(view)) = response_in(result) else { return true };
        let Some(draw) = view.draw.filter(|draw| draw.progress.phase < DrawPhase::Allocating) else {
            return true;
        };
        self.is_due(&draw) && {
            let signature = self.sale.beacon.signer.sign(draw.settings.beacon.round);
            self.submit(AccessCommand::RevealDraw { draw: draw.id, signature }).await
        }
    }

    async fn set_mode(&self, mode: Mode, force: bool) -> bool {
        self.submit(AccessCommand::SetMode { group: self.sale.group.clone(), mode, force }).await
    }

    /// Returns whether `command` succeeded.
    async fn submit(&self, command: AccessCommand) -> bool {
        self.sale.submit(&self.client, command).await.is_some()
    }

    fn is_due(&self, draw: &DrawView) -> bool {
        draw.settings.beacon.due_at.0 <= self.client.unix_millis()
    }

    fn time_in(&self, min_ms: u64, max_ms: u64) -> LogTime {
        LogTime(self.client.unix_millis() + self.client.rng.in_range(min_ms..=max_ms))
    }

    fn random_duration(&self) -> LogDuration {
        LogDuration(self.client.rng.in_range(1_000..=2_500))
    }
}
