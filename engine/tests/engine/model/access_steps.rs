//! Generates random sequences of test steps for queues, waitlists and draws, and builds their commands.
//!
//! Each sequence concentrates on one product group and one access mode. If the steps were spread evenly, few
//! lists would get long enough for their order to matter, and few draws would finish.

use engine::access::{
    AccessCommand, AccessListId, AccessListName, AccessMode, AccessModeKind, AccessTask, BeaconRound,
    DrawPhase, DrawSettings, EntryStatus, JoinRequest, QueuePatch, QueueSettings,
};
use engine::command::StockChange;
use engine::{BuyerId, Command, DurationMillis, GroupId, UnixMillis};
use proptest::option;
use proptest::prelude::*;
use proptest::sample::select;

use super::archiving::{ArchivingAction, archiving_action_strategy};
use super::fixtures::{self, BUYER_COUNT};
use super::reference::ModelShard;
use super::reservation_edits::edit_spec;
use super::step_generators::{action, reserve_spec, step_strategy, target_choice, terms_change, time_change};
use super::steps::{
    Action, Caller, DeadlineKind, IdChoice, PaidAmount, ReserveSpec, TermsChange, TestStep, TimeChange,
    TimePace, nth_newest_index,
};
use crate::fixtures::parse_valid;

const DAY_MS: u64 = 86_400_000;

/// An action on a test product or on its product group. The `u8` is the product's number. Times in an action
/// are in milliseconds from now.
#[derive(Clone, Debug)]
pub(crate) struct AccessAction(u8, ActionKind);

#[derive(Clone, Debug)]
enum ActionKind {
    /// The flag forces the change even if it discards waiting buyers.
    SetMode(ModeSpec, bool),
    ChangeQueue(QueuePatch),
    Admit(Vec<Option<u8>>, Option<i64>),
    ClearWaitlist,
    /// The field is the buyer's number. `None` stands for the placeholder id of erased buyers.
    JoinQueue(Option<u8>),
    JoinWaitlist(u8, u32),
    /// The fields are the buyer's number, the quantity, and the byte that fills the draw ticket.
    EnterDraw(u8, u32, u8),
    /// Removes the n-th entry from the end, counting the entries of all lists.
    LeaveExistingEntry(u8),
    /// The fields are the buyer's number and the list (0: queue, 1: waitlist, 2: draw). The buyer need not be
    /// in that list.
    LeaveList(u8, u8),
    /// Sends the command for one of the leader's pending tasks, such as shuffling a queue. The fields are a
    /// random seed and the maximum number of draw entries to decide.
    RunLeaderTask(u8, usize),
    /// Sends a command that only the leader sends, but at an arbitrary time, as a deposed leader might. The
    /// first field selects the command in [`leader_command`]. The flag makes it target the wrong list. The
    /// last two fields are the `start` and `entries` of an `AllocateDraw`.
    StaleLeaderCommand(u8, bool, u32, Vec<u32>),
}

#[derive(Clone, Debug)]
enum ModeSpec {
    Open,
    Queue(QueueSettings, Option<i64>),
    /// If `closes_in_ms` is `None`, the new draw keeps the closing time and the randomness beacon round of
    /// the group's current draw.
    Draw {
        opens_in_ms: Option<i64>,
        closes_in_ms: Option<i64>,
        beacon_delay_ms: u64,
        offer_ms: Option<u64>,
    },
}

impl AccessAction {
    pub(crate) fn to_command(&self, model: &ModelShard) -> Command {
        let product = fixtures::product_id(self.0);
        let group: GroupId =
            parse_valid(if model.products.contains_key(&product) { product.group() } else { "unknown" });
        let buyer_or_erased = |buyer: &Option<u8>| buyer.map_or_else(BuyerId::erased, fixtures::buyer_id);
        let command = match self.1.clone() {
            ActionKind::SetMode(spec, force) => {
                AccessCommand::SetMode { mode: spec.into_mode(&group, model), group, force }
            }
            ActionKind::ChangeQueue(patch) => AccessCommand::ChangeQueue(group, patch),
            ActionKind::Admit(buyers, expires) => AccessCommand::Admit {
                group,
                buyers: buyers.iter().map(buyer_or_erased).collect(),
                expires_at: expires.map(|millis| from_now(millis, model)),
            },
            ActionKind::ClearWaitlist => AccessCommand::ClearWaitlist(product),
            ActionKind::JoinQueue(buyer) => {
                AccessCommand::Join(buyer_or_erased(&buyer), JoinRequest::Queue(group))
            }
            ActionKind::JoinWaitlist(buyer, quantity) => {
                AccessCommand::Join(fixtures::buyer_id(buyer), JoinRequest::Waitlist { product, quantity })
            }
            ActionKind::EnterDraw(buyer, quantity, random) => {
                let mut ticket = [random; 32];
                ticket[31] = buyer;
                AccessCommand::Join(
                    fixtures::buyer_id(buyer),
                    JoinRequest::Draw { product, quantity, ticket },
                )
            }
            ActionKind::LeaveExistingEntry(nth) => {
                let mut entries = model.entries();
                let entry = nth_newest_index(entries.len(), nth).map(|index| entries.swap_remove(index));
                let (list, buyer) = entry.unwrap_or((AccessListName::Queue(group), fixtures::buyer_id(nth)));
                AccessCommand::Leave(buyer, list)
            }
            ActionKind::LeaveList(buyer, list) => {
                let lists = [
                    AccessListName::Queue(group.clone()),
                    AccessListName::Waitlist(product),
                    AccessListName::Draw(group),
                ];
                AccessCommand::Leave(fixtures::buyer_id(buyer), lists[usize::from(list)].clone())
            }
            ActionKind::RunLeaderTask(random, max_entries) => next_leader_command(random, max_entries, model)
                .unwrap_or_else(|| fallback_join_command(self.0, random, model)),
            ActionKind::StaleLeaderCommand(command_number, is_wrong_list, start, entries) => {
                let current_list_id =
                    model.queue(&group).map(|queue| queue.id).or(model.draw(&group).map(|draw| draw.id));
                leader_command(
                    command_number,
                    current_list_id.unwrap_or(0) ^ u32::from(is_wrong_list),
                    0,
                    (start, entries),
                )
            }
        };
        Command::Access(Box::new(command))
    }
}

impl ModeSpec {
    fn into_mode(self, group: &GroupId, model: &ModelShard) -> AccessMode {
        let time = |millis| from_now(millis, model);
        match self {
            ModeSpec::Open => AccessMode::Open,
            ModeSpec::Queue(settings, opens) => {
                AccessMode::Queue(QueueSettings { opens_at: opens.map(time), ..settings })
            }
            ModeSpec::Draw { opens_in_ms, closes_in_ms, beacon_delay_ms, offer_ms } => {
                let current_settings =
                    model.draw(group).filter(|_| closes_in_ms.is_none()).map(|draw| &draw.settings);
                let closes_at =
                    current_settings.map_or(time(closes_in_ms.unwrap_or(20_000)), |draw| draw.closes_at);
                let round = BeaconRound {
                    chain_hash: [1; 32],
                    round: 1,
                    due_at: UnixMillis(closes_at.0 + beacon_delay_ms),
                };
                AccessMode::Draw(DrawSettings {
                    opens_at: opens_in_ms.map(time),
                    closes_at,
                    beacon_round: current_settings.map_or(round, |draw| draw.beacon_round),
                    extension: Default::default(),
                    offer_duration: offer_ms.map(DurationMillis),
                    message: None,
                })
            }
        }
    }
}

fn from_now(millis: i64, model: &ModelShard) -> UnixMillis {
    UnixMillis(model.now.0.saturating_add_signed(millis))
}

fn next_leader_command(random: u8, max_entries: usize, model: &ModelShard) -> Option<AccessCommand> {
    let view = match model.access_tasks().pop()? {
        AccessTask::Shuffle { queue, .. } => {
            return Some(leader_command(0, queue, random, Default::default()));
        }
        AccessTask::Draw(view) => view,
    };
    let command_number = match view.progress.phase {
        DrawPhase::Closed => 1,
        DrawPhase::Committed => 2,
        _ => 3,
    };
    let mut ranking = model.draw(&view.group)?.undecided_entry_numbers();
    ranking.sort_by_key(|number| number ^ u32::from(random));
    ranking.truncate(max_entries);
    Some(leader_command(command_number, view.id, random, (view.progress.decided_count, ranking)))
}

fn leader_command(
    command_number: u8,
    id: AccessListId,
    random: u8,
    (start, entries): (u32, Vec<u32>),
) -> AccessCommand {
    match command_number {
        0 => AccessCommand::Shuffle { queue: id, seed: [random; 16] },
        1 => AccessCommand::CommitDraw { draw: id, commitment: [random; 32] },
        2 => AccessCommand::RevealDraw { draw: id, signature: [random; 48] },
        _ => AccessCommand::AllocateDraw { draw: id, start, entries },
    }
}

/// Builds a command to join the product's waitlist, so that a test step is not wasted when the leader has no
/// task.
fn fallback_join_command(product: u8, random: u8, model: &ModelShard) -> AccessCommand {
    let product = fixtures::product_id(product);
    let available = if model.products.contains_key(&product) { model.available_units(&product) } else { 0 };
    let quantity = u32::try_from(available + 1).unwrap_or(1);
    AccessCommand::Join(fixtures::buyer_id(random), JoinRequest::Waitlist { product, quantity })
}

/// Returns `spec` with its buyer replaced by a buyer whom the product's queue has admitted, if there is one.
pub(crate) fn assign_admitted_buyer(spec: &ReserveSpec, model: &ModelShard) -> ReserveSpec {
    let queue = model.queue(fixtures::product_id(spec.product).group());
    let is_admitted = |&buyer: &u8| {
        queue.and_then(|queue| queue.status_of(&fixtures::buyer_id(buyer))) == Some(EntryStatus::Admitted)
    };
    let buyer = (spec.buyer..spec.buyer + BUYER_COUNT).find(is_admitted);
    ReserveSpec { buyer: buyer.unwrap_or(spec.buyer), ..spec.clone() }
}

/// Generates the steps of a sale in one access mode. Some sequences continue for weeks of simulated time, in
/// which orders are archived and buyers are erased.
pub(crate) fn access_steps() -> impl Strategy<Value = Vec<TestStep>> {
    // Products 0 to 2 form one product group. Product 3 needs no payment, and product 4 is paid through the
    // payment provider.
    let products = select(vec![&[0_u8, 0, 1, 2][..], &[0, 1], &[3], &[3], &[4]]);
    let mode = select(vec![
        AccessModeKind::Open,
        AccessModeKind::Queue,
        AccessModeKind::Queue,
        AccessModeKind::Draw,
        AccessModeKind::Draw,
    ]);
    (products, mode, prop::bool::weighted(0.3)).prop_flat_map(|(products, mode, has_archiving)| {
        let product = prop_oneof![30 => select(products), 1 => 0..6_u8].boxed();
        let set_mode_action =
            mode_spec(mode).prop_map(move |spec| AccessAction(products[0], ActionKind::SetMode(spec, false)));
        // Several buyers join at the same instant, so that a queue shuffle or a draw has entries to order.
        let join_action = (select(products), 0..BUYER_COUNT, 1..3_u32, any::<u8>()).prop_map(
            move |(product, buyer, quantity, random)| {
                let kind = match mode {
                    AccessModeKind::Open => ActionKind::JoinWaitlist(buyer, quantity + 2),
                    AccessModeKind::Queue => ActionKind::JoinQueue(Some(buyer)),
                    AccessModeKind::Draw => ActionKind::EnterDraw(buyer, quantity, random),
                };
                Action::Access(AccessAction(product, kind))
            },
        );
        let sale = sale_action(product.clone(), mode);
        let after_sale_action = prop_oneof![
            8 => sale.clone(),
            3 => archiving_action_strategy().prop_map(Action::Archiving),
            4 => (0..BUYER_COUNT).prop_map(|buyer| Action::Archiving(ArchivingAction::Erase(Some(buyer)))),
            1 => product.prop_map(Action::Archive),
        ];
        let days = select(vec![DAY_MS - 1, DAY_MS, 29 * DAY_MS, 30 * DAY_MS]).prop_map(TimeChange::Millis);
        let long_wait = prop_oneof![7 => access_time_change(), 1 => days];
        let phases = (
            step_strategy(Just(TimeChange::None), set_mode_action.prop_map(Action::Access).boxed()),
            prop::collection::vec(step_strategy(Just(TimeChange::None), join_action.boxed()), 0..8),
            prop::collection::vec(step_strategy(access_time_change(), sale), 1..250),
            prop::collection::vec(
                step_strategy(long_wait.boxed(), after_sale_action.boxed()),
                0..=usize::from(has_archiving) * 80,
            ),
        );
        phases.prop_map(|(first, arrivals, sale, afterwards)| {
            [vec![first], arrivals, sale, afterwards].concat()
        })
    })
}

fn access_time_change() -> BoxedStrategy<TimeChange> {
    let until_list_deadline = (select(vec![0, 0, 0, 1]), select(vec![0, 0, 0, -1, 1]))
        .prop_map(|(nth, offset_ms)| TimeChange::Until(DeadlineKind::Access, nth, offset_ms));
    prop_oneof![10 => Just(TimeChange::None), 8 => time_change(TimePace::Fast), 1 => until_list_deadline]
        .boxed()
}

fn sale_action(product: BoxedStrategy<u8>, mode: AccessModeKind) -> BoxedStrategy<Action> {
    let request = (product.clone(), 0..BUYER_COUNT, 1..3_u32, reserve_spec(), prop::bool::weighted(0.7));
    let reserve = request.prop_map(|(product, buyer, quantity, spec, is_admitted)| {
        let (order_immediately, card) = (false, spec.card.filter(|_| matches!(product, 2 | 4)));
        let spec = ReserveSpec { product, buyer, quantity, order_immediately, card, ..spec };
        if is_admitted { Action::ReserveAdmitted(spec) } else { Action::Reserve(spec) }
    });
    let hold_action = (target_choice(), 0..8_u8).prop_map(|(pick, choice)| match choice {
        0..=2 => Action::Confirm(pick, Caller::Service, IdChoice::Fresh, 0, PaidAmount::Exact),
        3 | 4 => Action::Cancel(pick, Caller::Owner),
        5 => Action::Checkout(pick, Caller::Owner),
        _ => Action::ReturnUnits(pick, 1),
    });
    let terms = prop_oneof![
        3 => terms_change(),
        2 => (1..5_u32).prop_map(TermsChange::MaxPerBuyer),
        1 => Just(TermsChange::Closes(None)),
        1 => Just(TermsChange::Opens(3_000)),
    ];
    let details = select(vec![0, 3, 3, 3, 3, 4, 4, 4, 5, 6]);
    let product_action = prop_oneof![
        8 => (product.clone(), select(vec![-1, 1, 1, 2, 4])).prop_map(|(id, delta)| Action::AdjustStock(id, delta)),
        2 => (product.clone(), 0..3_u64).prop_map(|(id, units)| Action::ChangeStock(id, StockChange::OnHand(units), None, None)),
        4 => (product.clone(), terms, details).prop_map(|(id, terms, details)| Action::SaveProduct(id, terms, None, details, None)),
        1 => product.clone().prop_map(Action::Pause),
        4 => product.clone().prop_map(Action::Resume),
    ];
    let access_action =
        (product, action_kind(mode)).prop_map(|(product, kind)| Action::Access(AccessAction(product, kind)));
    prop_oneof![
        55 => access_action.boxed(),
        12 => reserve.boxed(),
        9 => hold_action.boxed(),
        3 => (target_choice(), edit_spec()).prop_map(|(pick, spec)| Action::EditReservation(pick, Caller::Service, spec)).boxed(),
        10 => product_action.boxed(),
        16 => action(TimePace::Fast).boxed(),
    ]
    .boxed()
}

fn action_kind(mode: AccessModeKind) -> impl Strategy<Value = ActionKind> {
    let weight = |favoured: AccessModeKind, weight: u32| if mode == favoured { weight } else { 1 };
    let buyer = || 0..BUYER_COUNT;
    let buyer_or_erased = || option::weighted(0.97, buyer());
    let quantity = || prop_oneof![30 => select(vec![1, 1, 1, 2, 2, 3]), 1 => select(vec![0, 1_000_001])];
    let any_mode = prop_oneof![
        8 => mode_spec(mode),
        1 => mode_spec(AccessModeKind::Open),
        1 => mode_spec(AccessModeKind::Queue),
        1 => mode_spec(AccessModeKind::Draw),
    ];
    let admit_args =
        (prop::collection::vec(buyer_or_erased(), 0..3), option::of(select(vec![0, 1, 5_000, 90_000])));
    let stale_command =
        (0..5_u8, prop::bool::weighted(0.15), 0..3_u32, prop::collection::vec(0..4_u32, 0..3));
    prop_oneof![
        5 + weight(AccessModeKind::Draw, 4) => (any_mode, prop::bool::weighted(0.25)).prop_map(|(spec, force)| ActionKind::SetMode(spec, force)).boxed(),
        weight(AccessModeKind::Queue, 7) => queue_patch().prop_map(ActionKind::ChangeQueue).boxed(),
        weight(AccessModeKind::Queue, 4) => admit_args.prop_map(|(buyers, expires)| ActionKind::Admit(buyers, expires)).boxed(),
        1 => Just(ActionKind::ClearWaitlist).boxed(),
        weight(AccessModeKind::Queue, 36) => buyer_or_erased().prop_map(ActionKind::JoinQueue).boxed(),
        14 + weight(AccessModeKind::Open, 20) => (buyer(), quantity()).prop_map(|(buyer, quantity)| ActionKind::JoinWaitlist(buyer, quantity)).boxed(),
        weight(AccessModeKind::Draw, 36) => (buyer(), quantity(), any::<u8>()).prop_map(|(buyer, quantity, random)| ActionKind::EnterDraw(buyer, quantity, random)).boxed(),
        5 + weight(AccessModeKind::Queue, 5) => any::<u8>().prop_map(ActionKind::LeaveExistingEntry).boxed(),
        2 => (buyer(), 0..3_u8).prop_map(|(buyer, list)| ActionKind::LeaveList(buyer, list)).boxed(),
        12 + weight(AccessModeKind::Draw, 12) => (any::<u8>(), 1..6_usize)
            .prop_map(|(random, max_entries)| ActionKind::RunLeaderTask(random, max_entries))
            .boxed(),
        2 + weight(AccessModeKind::Draw, 8) => stale_command
            .prop_map(|(command_number, is_wrong_list, start, entries)| {
                ActionKind::StaleLeaderCommand(command_number, is_wrong_list, start, entries)
            })
            .boxed(),
    ]
}

fn mode_spec(mode: AccessModeKind) -> BoxedStrategy<ModeSpec> {
    match mode {
        AccessModeKind::Open => Just(ModeSpec::Open).boxed(),
        AccessModeKind::Queue => {
            let opens = option::weighted(0.7, select(vec![-1_000, 0, 2_000, 5_000, 5_000, 60_000]));
            let settings = queue_patch().prop_map(|patch| QueueSettings {
                max_active: patch.max_active.unwrap_or(1),
                admit_per_minute: patch.admit_per_minute.flatten(),
                admission_duration: patch.admission_duration.unwrap_or(DurationMillis(30_000)),
                opens_at: None,
                max_waiting: patch.max_waiting.unwrap_or(100),
                paused: patch.paused.unwrap_or(false),
                message: patch.message.flatten(),
            });
            (settings, opens).prop_map(|(settings, opens)| ModeSpec::Queue(settings, opens)).boxed()
        }
        AccessModeKind::Draw => {
            let opens = option::weighted(0.25, select(vec![0, 500, 500, 20_000]));
            let closes = option::weighted(0.75, mostly_valid(&[8_000, 20_000, 100_000], &[0]));
            let offer = option::of(mostly_valid(&[1_000, 45_000, 14 * DAY_MS], &[999, 14 * DAY_MS + 1]));
            (opens, closes, mostly_valid(&[1, 3_000, 300_000], &[0]), offer)
                .prop_map(|(opens_in_ms, closes_in_ms, beacon_delay_ms, offer_ms)| ModeSpec::Draw {
                    opens_in_ms,
                    closes_in_ms,
                    beacon_delay_ms,
                    offer_ms,
                })
                .boxed()
        }
    }
}

fn queue_patch() -> impl Strategy<Value = QueuePatch> {
    (
        option::of(mostly_valid(&[1, 1, 2, 3], &[0, 2_000_001])),
        option::of(option::of(mostly_valid(&[1, 7, 60, 6_000], &[0]))),
        option::of(
            mostly_valid(&[1_000, 10_000, 120_000, DAY_MS], &[999, DAY_MS + 1]).prop_map(DurationMillis),
        ),
        option::of(mostly_valid(&[2, 4, 2_000_000, 2_000_000], &[0, 2_000_001])),
        option::weighted(0.7, prop::bool::weighted(0.15)),
        option::of(option::of(Just(parse_valid("Back soon")))),
    )
        .prop_map(|(max_active, admit_per_minute, admission_duration, max_waiting, paused, message)| {
            QueuePatch { max_active, admit_per_minute, admission_duration, max_waiting, paused, message }
        })
}

/// Usually picks one of `valid`, and occasionally one of `invalid`.
fn mostly_valid<T: Clone + std::fmt::Debug>(
    valid: &'static [T],
    invalid: &'static [T],
) -> impl Strategy<Value = T> {
    prop_oneof![20 => select(valid), 1 => select(invalid)]
}
