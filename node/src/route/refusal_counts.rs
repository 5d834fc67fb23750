//! Counts the attempts that were refused as sold out, and adds them to the groups' reports in bulk.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use engine::{Command, CommandResult, ProductId, Refusal, ShardId, SubmitError};
use futures_util::future::join_all;
use tokio::time::Instant;

use crate::replica::shard::request::ShardOp;
use crate::route::ShardRouter;

const PRODUCTS_PER_COMMAND: usize = 1_000;
const COMMAND_TIMEOUT: Duration = Duration::from_secs(1);

/// Only a product that exists can be sold out, which bounds the entries.
#[derive(Default)]
pub(super) struct RefusalCounts(Mutex<BTreeMap<ProductId, u64>>);

impl RefusalCounts {
    /// Counts the commands that were refused as sold out. It locks once for each run of one product.
    #[inline]
    pub(super) fn count<'a>(&self, refusals: impl IntoIterator<Item = (&'a Command, &'a Refusal)>) {
        let mut products = refusals
            .into_iter()
            .filter_map(|(command, refusal)| sold_out_product(command, refusal))
            .peekable();
        while let Some(product) = products.next() {
            let repeats = std::iter::from_fn(|| products.next_if_eq(&product)).count();
            self.add(product, 1 + repeats as u64);
        }
    }

    fn add(&self, product: &ProductId, count: u64) {
        let mut counts = self.lock();
        match counts.get_mut(product) {
            Some(total) => *total += count,
            None => _ = counts.insert(product.clone(), count),
        }
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<ProductId, u64>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns the command of `op` and its refusal, if it was refused.
pub(super) fn refused_command<'a, K>(
    (op, result): (&'a ShardOp<K>, &'a Result<CommandResult, SubmitError>),
) -> Option<(&'a Command, &'a Refusal)> {
    match (op, result) {
        (ShardOp::Command(command, _), Ok(CommandResult::Refused(refusal))) => Some((command, refusal)),
        _ => None,
    }
}

fn sold_out_product<'a>(command: &'a Command, refusal: &'a Refusal) -> Option<&'a ProductId> {
    match refusal {
        Refusal::SoldOut { .. } => Some(&command.reservation_attempt()?.reserve.product),
        Refusal::Line(line) if matches!(line.refusal, Refusal::SoldOut { .. }) => Some(&line.product),
        _ => None,
    }
}

impl ShardRouter {
    /// Submits the counts since the last call, in one command per shard. Counts that were certainly not applied
    /// stay for the next call. After an unknown outcome they are dropped, so that a report never counts too many.
    pub async fn submit_refusal_counts(&self) {
        let pending = &self.refusal_counts;
        let mut by_shard = BTreeMap::<ShardId, Vec<_>>::new();
        for (product, count) in std::mem::take(&mut *pending.lock()) {
            by_shard.entry(product.shard(self.shard_count)).or_default().push((product, count));
        }
        let chunks = by_shard
            .iter()
            .flat_map(|(&shard, counts)| counts.chunks(PRODUCTS_PER_COMMAND).map(move |it| (shard, it)));
        let submissions = Vec::from_iter(chunks.map(|(shard, counts)| (shard, counts.to_vec())));
        join_all(submissions.into_iter().map(|(shard, counts)| async move {
            let op = ShardOp::Command(Command::CountRefusals(counts.clone()), None);
            let result = self.request(shard, op, Instant::now() + COMMAND_TIMEOUT).await;
            if !matches!(result, Ok(CommandResult::Done { .. }) | Err(SubmitError::OutcomeUnknown)) {
                for (product, count) in counts.iter() {
                    pending.add(product, *count);
                }
            }
        }))
        .await;
    }
}
