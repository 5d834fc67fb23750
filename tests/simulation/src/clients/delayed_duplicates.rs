//! Simulates a buyer whose attempt waits in a node while its retry is refused, the refusal's cause ends, and the shard
//! gets a new leader. That leader must not grant the attempt (ADR 44).
//!
//! Random clients rarely do all of this at once. Each round has a sale of its own, with one cause for a refusal.

use std::sync::Arc;
use std::time::Duration;

use engine::access::{AccessCommand, AccessListName, AccessMode, JoinRequest, QueueSettings};
use engine::access_code::{CodeAction, CodeCommand, CodeTerms};
use engine::cart::ReserveExtras;
use engine::command::{AdjustStock, Cancel, ChangeGroup, GroupChange, PutProduct, Reserve, SaveProduct};
use engine::limits::ACCESS_STEPS_PER_BATCH;
use engine::quota::{QuotaTerms, SetQuota};
use engine::{
    AdjustmentId, BuyerId, Command, CommandResult, DurationMillis, GroupId, OmittedIfDefault, OrderId,
    PaymentMode, ProductDetails, ProductId, ReservationId, SaleTerms, ScopedIdempotencyKey, ShardId,
    SubmitError, UnixMillis,
};
use futures_util::future::{join, join_all};
use node::Node;
use node::replica::shard::request::ShardOp;

use super::catalog::random_product;
use super::client::SimClient;
use crate::cluster_layout::LeaderFault;
use crate::machine::ClientResult;

pub(crate) const BACKLOG_GROUP_PREFIX: &str = "backlog";
/// More than one batch can make offers to.
const BACKLOG_ENTRY_COUNT: usize = ACCESS_STEPS_PER_BATCH / 4 + 20;
const CODE: [u8; 16] = [9; 16];
/// How far in the future a sale opens, or a code becomes valid.
const START_DELAY: DurationMillis = DurationMillis(400);

/// What turns the refusal of an attempt into a grant.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Change {
    /// The attempt is never refused, so a new leader may grant it.
    None,
    Stock,
    Quota,
    CodeUse,
    BuyerLimit,
    Admission,
    /// A waitlisted buyer gives up their offer.
    Offer,
    /// The free units were owed to a waitlist whose offers took several batches.
    Backlog,
    CodeStart,
    Opening,
    /// The sale's own schedule or pause ends, which changes a product that no command names.
    Schedule,
    Command,
}

impl Change {
    /// Returns the counter of the rounds in which the attempt has got the right result.
    fn counter(self) -> &'static str {
        match self {
            Change::None => "waited attempts: granted",
            Change::Stock => "waited attempts: fenced after freed stock",
            Change::Quota => "waited attempts: fenced after freed quota",
            Change::CodeUse => "waited attempts: fenced after a returned code",
            Change::BuyerLimit => "waited attempts: fenced after a freed limit",
            Change::Admission => "waited attempts: fenced after an admission",
            Change::Offer => "waited attempts: fenced after an offer",
            Change::Backlog => "waited attempts: fenced after a backlog",
            Change::CodeStart => "waited attempts: fenced after a code's start",
            Change::Opening => "waited attempts: fenced after an opening",
            Change::Schedule => "waited attempts: fenced after a sale's schedule",
            Change::Command => "waited attempts: fenced after a command",
        }
    }
}

pub(super) async fn run(client: SimClient) {
    // The checks of access lists model no quotas, codes or backlogs.
    let further_changes: &[Change] = if client.env.access_sales.is_empty() {
        &[Change::Quota, Change::CodeUse, Change::CodeStart, Change::Backlog]
    } else {
        &[Change::Admission, Change::Offer]
    };
    let changes =
        [Change::None, Change::Stock, Change::BuyerLimit, Change::Opening, Change::Schedule, Change::Command];
    let changes = [&changes, further_changes].concat();

    while client.may_start_work() {
        client.sleep_random_ms(300, 900).await;
        Round::new(&client, *client.rng.choose(&changes)).run().await;
    }
}

struct Round<'a> {
    client: &'a SimClient,
    change: Change,
    group: GroupId,
    shard: ShardId,
    put: PutProduct,
}

impl<'a> Round<'a> {
    fn new(client: &'a SimClient, change: Change) -> Round<'a> {
        let prefix = if change == Change::Backlog { BACKLOG_GROUP_PREFIX } else { "twin" };
        let group = format!("{prefix}{}", client.rng.next_u64());
        let product = random_product(&format!("{group}.a"), &client.rng, client.env.shard_count, false);
        let terms = SaleTerms {
            stock: if matches!(change, Change::Stock | Change::Offer) { 2 } else { 9 },
            max_per_buyer: 2,
            // A hold and the offer that follows it must both end within the final checks' time limit.
            hold_duration: DurationMillis::from_secs(5),
            payment_mode: PaymentMode::External,
            ..product.put_command.terms
        };

        let put = PutProduct { terms, ..product.put_command };
        Round { client, change, group: group.parse().expect("valid group"), shard: product.shard, put }
    }

    /// Returns `None` if a fault or the shard's rules ended the round early.
    async fn run(&self) -> Option<()> {
        let client = self.client;
        let (set_up, changes) = self.commands();
        for command in set_up {
            self.submit(command).await?;
        }
        if self.change == Change::Backlog {
            self.start_backlog().await?;
        }
        // The setup must look older than the attempt on every replica, or it alone would fence the attempt.
        client.sleep_random_ms(50, 150).await;

        let attempt = self.attempt();
        let delay = Duration::from_millis(client.rng.in_range(1_000..=4_000));
        let node = client.choose_node();
        let waiting = client.send_slowly(node, self.shard, &attempt, delay);
        let (result, has_happened) = join(waiting, self.refuse_and_change(changes, node)).await;
        has_happened?;

        let is_expected = match result {
            ClientResult::Answered(CommandResult::Done { .. }) => self.change == Change::None,
            ClientResult::Failed(SubmitError::Unavailable) => self.change != Change::None,
            _ => false,
        };
        client.env.timeline.increment_by(self.change.counter(), is_expected.into());
        Some(())
    }

    /// Gets a retry refused, and then makes the `changes` before or after an election.
    async fn refuse_and_change(&self, changes: Vec<Command>, waiting_at: u64) -> Option<()> {
        let client = self.client;
        client.sleep_random_ms(10, 30).await;
        if self.change != Change::None {
            let ClientResult::Answered(CommandResult::Refused(_)) = self.send(&self.attempt()).await else {
                return None;
            };
        }

        if client.rng.percent_chance(25) {
            self.request_fault(LeaderFault::Outage);
        }
        for command in changes {
            self.submit(command).await?;
        }
        client.sleep_random_ms(0, 200).await;

        if client.rng.percent_chance(75) {
            self.request_fault(LeaderFault::Outage);
            return Some(());
        }

        // A leader that starts from a snapshot has never applied the change.
        let shard = self.shard;
        let take_snapshot = move |node: Arc<Node>, deadline| async move {
            node.backups.take_backup_snapshot(shard, deadline).await.ok().map(drop)
        };
        join_all([(); 5].map(|()| client.call_random_node(take_snapshot))).await;
        self.request_fault(LeaderFault::RestartAllBut(waiting_at));
        Some(())
    }

    /// Returns the commands that get the attempt refused, and those that end the refusal.
    fn commands(&self) -> (Vec<Command>, Vec<Command>) {
        let put = |put| Command::PutProduct(Box::new(put));
        let save = |details| {
            Command::SaveProduct(Box::new(SaveProduct {
                put: self.put.clone(),
                details,
                inherited: Default::default(),
                paused: None,
            }))
        };
        let access = |command| Command::Access(Box::new(command));
        let product = &self.put.product;
        let group = self.group.clone();
        let start = UnixMillis(self.client.unix_millis()).after(START_DELAY);

        // The attempt is for two units, so one held unit is in its way although another is free.
        let holder = self.buyer(if self.change == Change::BuyerLimit { "late" } else { "early" });
        let hold = Reserve { quantity: 1, ..self.reserve(holder) };
        let cancel = Command::Cancel(Cancel { reservation: hold.reservation, buyer: None });

        match self.change {
            Change::None | Change::Stock | Change::BuyerLimit => {
                (vec![put(self.put.clone()), Command::Reserve(hold)], vec![cancel])
            }
            Change::Quota => {
                let other: ProductId = format!("{group}.b").parse().expect("valid product id");
                let terms = Some(QuotaTerms {
                    capacity: 2,
                    products: [product, &other].into_iter().cloned().collect(),
                });
                let name = group.to_string().parse().expect("valid name");
                let set_up = vec![
                    put(self.put.clone()),
                    put(PutProduct { product: other.clone(), ..self.put.clone() }),
                    Command::SetQuota(Box::new(SetQuota { group, name, terms })),
                    Command::Reserve(Reserve { product: other, ..hold }),
                ];
                (set_up, vec![cancel])
            }
            Change::CodeUse | Change::CodeStart => {
                let code = |action| Command::Code(Box::new(CodeCommand { group: group.clone(), action }));
                let name = || "press".parse().expect("valid name");
                let valid_from = (self.change == Change::CodeStart).then_some(start);
                let unlocks = vec![product.clone()];
                let terms = CodeTerms { max_uses: Some(1), valid_from, unlocks, ..CodeTerms::default() };

                let mut set_up = vec![
                    save(ProductDetails { requires_code: OmittedIfDefault(true), ..Default::default() }),
                    code(CodeAction::PutSet(name(), terms)),
                    code(CodeAction::Add(name(), vec![CODE])),
                ];
                set_up.extend(valid_from.is_none().then_some(Command::Reserve(hold)));
                (set_up, Vec::from_iter(valid_from.is_none().then_some(cancel)))
            }
            Change::Admission => {
                let mode = AccessMode::Queue(QueueSettings {
                    max_active: 1,
                    admit_per_minute: None,
                    admission_duration: DurationMillis(4_000),
                    opens_at: None,
                    max_waiting: 9,
                    paused: false,
                    message: None,
                });
                let set_mode = AccessCommand::SetMode { group: group.clone(), mode, force: false };
                let join = AccessCommand::Join(self.buyer("late"), JoinRequest::Queue(group));
                (vec![put(self.put.clone()), access(set_mode)], vec![access(join)])
            }
            Change::Offer => {
                let set_up = vec![
                    save(ProductDetails { has_waitlist: true, ..Default::default() }),
                    Command::Reserve(hold),
                    self.join_waitlist("waiting", 2),
                ];
                (set_up, vec![cancel, self.leave_waitlist()])
            }
            Change::Backlog => {
                let terms = SaleTerms { stock: 0, max_per_buyer: 3, ..self.put.terms.clone() };
                let details = ProductDetails { has_waitlist: true, ..Default::default() };
                let save = SaveProduct {
                    put: PutProduct { terms, ..self.put.clone() },
                    details,
                    inherited: Default::default(),
                    paused: None,
                };
                (vec![Command::SaveProduct(Box::new(save))], vec![self.leave_waitlist()])
            }
            Change::Opening => {
                let terms = SaleTerms { opens_at: start, ..self.put.terms.clone() };
                (vec![put(PutProduct { terms, ..self.put.clone() })], Vec::new())
            }
            Change::Schedule => {
                let times = |opens_at, closes_at| GroupChange { paused: None, opens_at, closes_at };
                let pause = |paused| GroupChange { paused: Some(paused), ..GroupChange::default() };
                let choices = [
                    [
                        times(Some(start.after(DurationMillis::from_secs(3_600))), None),
                        times(Some(start), None),
                    ],
                    [times(None, Some(Some(UnixMillis(1)))), times(None, Some(None))],
                    [pause(true), pause(false)],
                ];
                let changes = *self.client.rng.choose(&choices);
                let [stop, restart] =
                    changes.map(|it| Command::ChangeGroup(ChangeGroup::new(group.clone(), it)));

                // Under rules 8, the product is added to a sale that has stopped already.
                let other = format!("{group}.b").parse().expect("valid product id");
                let other = put(PutProduct { product: other, ..self.put.clone() });
                (vec![other, stop, put(self.put.clone())], vec![restart])
            }
            Change::Command => (
                vec![put(self.put.clone()), Command::PauseProduct(product.clone())],
                vec![Command::ResumeProduct(product.clone())],
            ),
        }
    }

    /// Restocks enough for the attempt and for every entry but the last, which wants the attempt's units and one more.
    async fn start_backlog(&self) -> Option<()> {
        let joins =
            (0..BACKLOG_ENTRY_COUNT).map(|number| self.submit(self.join_waitlist(&number.to_string(), 1)));
        join_all(joins).await.into_iter().collect::<Option<()>>()?;
        self.submit(self.join_waitlist("waiting", 3)).await?;

        self.request_fault(LeaderFault::SlowApply);
        self.submit(Command::AdjustStock(AdjustStock {
            id: AdjustmentId::new(self.shard, self.client.unix_millis(), self.client.rng.next_u64()),
            product: self.put.product.clone(),
            delta: i64::try_from(BACKLOG_ENTRY_COUNT + 2).expect("the count is small"),
            reason: "delivery".parse().expect("valid reason"),
        }))
        .await
    }

    fn join_waitlist(&self, name: &str, quantity: u32) -> Command {
        let request = JoinRequest::Waitlist { product: self.put.product.clone(), quantity };
        Command::Access(Box::new(AccessCommand::Join(self.buyer(name), request)))
    }

    fn leave_waitlist(&self) -> Command {
        let list = AccessListName::Waitlist(self.put.product.clone());
        Command::Access(Box::new(AccessCommand::Leave(self.buyer("waiting"), list)))
    }

    fn request_fault(&self, fault: LeaderFault) {
        self.client.env.layout.borrow_mut().leader_fault = Some((self.shard, fault));
    }

    /// Sends `op` once, without the random delays of other clients' attempts.
    async fn send(&self, op: &ShardOp) -> ClientResult {
        self.client.send_slowly(self.client.choose_node(), self.shard, op, Duration::ZERO).await
    }

    async fn submit(&self, command: Command) -> Option<()> {
        match self.send(&ShardOp::Command(command, None)).await {
            ClientResult::Answered(CommandResult::Done { .. }) => Some(()),
            _ => None,
        }
    }

    fn attempt(&self) -> ShardOp {
        let reserve = self.reserve(self.buyer("late"));
        let key = ScopedIdempotencyKey {
            principal: reserve.buyer.to_string(),
            route: format!("POST /v1/products/{}/reservations", reserve.product),
            key: "twin".to_owned(),
        };
        ShardOp::Command(Command::Reserve(reserve), Some(key))
    }

    fn reserve(&self, buyer: BuyerId) -> Reserve {
        let millis = self.client.unix_millis();
        let random = self.client.rng.next_u64();
        let has_code = matches!(self.change, Change::CodeUse | Change::CodeStart);
        let extras = has_code.then(|| Box::new(ReserveExtras { code: Some(CODE), ..Default::default() }));

        Reserve {
            reservation: ReservationId::new(self.shard, millis, random),
            order: OrderId::new(self.shard, millis, random),
            product: self.put.product.clone(),
            buyer,
            quantity: 2,
            metadata: Default::default(),
            reference: None,
            order_immediately: false,
            extras: OmittedIfDefault(extras),
        }
    }

    fn buyer(&self, name: &str) -> BuyerId {
        format!("{}-{name}", self.group).parse().expect("valid buyer id")
    }
}
