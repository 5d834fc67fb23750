//! The limits of a sale's cancellation and of operators' records, which are too large for scripts.

use engine::command::{Purchase, UpgradeStateMachine};
use engine::limits::{
    ACTIVITIES_PER_ORDER, CANCELLATION_REFUNDS_MAX, CANCELLATION_STEPS_PER_BATCH, REVOCATIONS_MAX,
};
use engine::operator::RecordedCommand;
use engine::quota::{QuotaTerms, SetQuota};
use engine::saga::{PaymentTaskReport, PaymentTaskStep, ProviderResult};
use engine::{
    ApplyOutcome, Command, ConflictingStatus, EventPayload, MetadataPatch, PaymentMode, Proposal, Query,
    Refusal, SaleTerms, Shard, ShardId, ShardResponse, SnapshotLoader,
};

use crate::fixtures::*;

fn shard_with(payment_mode: PaymentMode, commands: impl IntoIterator<Item = Command>) -> Shard {
    let (mut shard, upgrade) = (Shard::new(ShardId(0)), UpgradeStateMachine { version: 3 });
    let product = put_product("x", SaleTerms { payment_mode, ..sale_terms(1_000, 1_000) });
    execute(&mut shard, [INIT_SHARD, Command::UpgradeStateMachine(upgrade), product]);
    execute(&mut shard, commands);
    shard
}

#[track_caller]
fn execute(shard: &mut Shard, commands: impl IntoIterator<Item = Command>) -> ApplyOutput {
    let output = apply(shard, START_TIME, commands.into_iter().map(Proposal::new));
    output.assert_all_succeeded();
    output
}

fn hold(number: u64) -> Command {
    Command::Reserve(reserve_one_unit(number, "x", "ann"))
}

fn captured_order(number: u64) -> impl Iterator<Item = Command> {
    let purchase =
        Purchase { reserve: reserve_one_unit(number, "x", "ann"), params: payment_params("main", "visa") };
    let (reservation, created) =
        (reservation_id(number), ProviderResult::Created(parse_valid(&format!("pi-{number}"))));
    let reports = [
        ProviderResult::Started,
        created,
        ProviderResult::Authorized { capture_before: None },
        ProviderResult::Captured,
    ]
    .map(|result| {
        Command::ReportTask(PaymentTaskReport {
            reservation,
            attempt: 1,
            marks: Default::default(),
            last_seen_event: 0,
            result,
        })
    });
    [Command::Purchase(Box::new(purchase))].into_iter().chain(reports)
}

/// Returns the provider's acceptance of each refund that waits for its first call.
fn accept_unsent_refunds(shard: &Shard) -> Vec<Command> {
    let reports = shard.payment_tasks(None).flat_map(|saga| saga.tasks).filter_map(|task| {
        let PaymentTaskStep::Refund { refund, provider_refund: None, .. } = task.step else { return None };
        let result = ProviderResult::RefundCreated(refund, parse_valid(&format!("re-{refund}")));
        Some(PaymentTaskReport {
            reservation: task.reservation,
            attempt: 1,
            marks: Default::default(),
            last_seen_event: 0,
            result,
        })
    });
    reports.map(Command::ReportTask).collect()
}

#[test]
fn large_cancellation_takes_several_batches_and_keeps_a_window_of_unsent_refunds() {
    let (hold_count, order_count) = (CANCELLATION_STEPS_PER_BATCH + 10, 2 * CANCELLATION_REFUNDS_MAX + 30);
    let orders = (1_000..).take(order_count).flat_map(captured_order);
    let mut shard = shard_with(PaymentMode::Provider, (0..).take(hold_count).map(hold).chain(orders));
    let mut events = execute(&mut shard, [Command::CancelSale(parse_valid("x"))]).events;
    assert_eq!(shard.product(&parse_valid("x")).map(|view| view.stock.held), Some(10), "holds end first");

    let mut window_sizes = Vec::new();
    loop {
        let is_due = shard.next_deadline().is_some_and(|deadline| deadline <= START_TIME);
        let mut reports = if is_due { Vec::new() } else { accept_unsent_refunds(&shard) };
        if !is_due && reports.is_empty() {
            break;
        }
        window_sizes.extend((!is_due).then_some(reports.len()));
        reports.truncate(70);
        let mut loaded = reload_from_snapshot(&shard);
        let output = execute(&mut shard, reports.clone());
        assert_eq!(
            execute(&mut loaded, reports),
            output,
            "a replica that loads a snapshot takes the same steps"
        );
        events.extend(output.events);
    }
    assert_eq!(window_sizes, [100, 100, 90, 20]);
    let announcements =
        events.iter().filter(|event| matches!(event.payload, EventPayload::SaleCancellation(_)));
    assert_eq!(announcements.count(), order_count);
    assert_eq!(shard.snapshot().refund_views().count(), order_count);
}

#[test]
fn full_list_of_revoked_sessions_still_takes_tokens_and_repeats() {
    let session = |number: u128| Command::Revoke(number.to_le_bytes(), Some(START_TIME));
    let mut shard = shard_with(PaymentMode::None, (1..).take(REVOCATIONS_MAX).map(session));
    let refused = ApplyOutcome::Refused(Refusal::Conflict(ConflictingStatus::TooManyRevocations));
    assert_eq!(apply(&mut shard, START_TIME, [Proposal::new(session(0))]).outcomes, [refused]);
    execute(&mut shard, [session(1), Command::Revoke([0; 16], None)]);
}

#[test]
fn order_keeps_its_newest_activity() {
    let edit = |number| {
        let command = Command::EditOrder(order_id(1), MetadataPatch::Clear);
        Command::Recorded(Box::new(RecordedCommand { activity: activity(number), command }))
    };
    let shard = shard_with(PaymentMode::None, [hold(1)].into_iter().chain((0..60).map(edit)));
    let newest = (0..60).rev().take(ACTIVITIES_PER_ORDER).map(activity).collect();
    assert_eq!(shard.query(&Query::OrderActivity(order_id(1))), Ok(ShardResponse::Activity(newest)));
}

/// No command can exceed a quota, so this adds the quota of one snapshot to the holds of another.
#[test]
fn audit_finds_units_over_a_quota() {
    let audit_with_capacity = |capacity| {
        let terms = Some(QuotaTerms { capacity, products: vec![parse_valid("x")] });
        let quota = SetQuota { group: parse_valid("x"), name: parse_valid("room"), terms };
        let quota = shard_with(PaymentMode::External, [Command::SetQuota(Box::new(quota))]).snapshot();
        let mut chunks =
            Vec::from_iter(shard_with(PaymentMode::External, [1, 2].map(hold)).snapshot().chunks());
        // The report and the footer belong after the quotas.
        chunks.truncate(chunks.len() - 2);
        chunks.extend(quota.chunks().filter(|chunk| chunk.windows(4).any(|bytes| bytes == b"room")));
        let mut loader = SnapshotLoader::new(ShardId(0));
        chunks.iter().for_each(|chunk| loader.feed(chunk).expect("each section is valid"));
        let audit = loader.into_outline().snapshot().audit_stock(None).remove(0);
        (*audit.is_over_quota, audit.is_consistent())
    };
    assert_eq!([2, 1].map(audit_with_capacity), [(false, true), (true, false)]);
}
