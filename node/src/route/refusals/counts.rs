//! Counts the attempts that were refused as sold out, and adds them to the groups' reports in bulk.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use crossbeam_utils::CachePadded;
use engine::{Command, CommandResult, ProductId, Refusal, ShardId, SubmitError, unkeyed_hash};
use futures_util::future::join_all;
use thread_local::ThreadLocal;
use tokio::time::Instant;

use crate::base::prehashed_map::PrehashedMap;
use crate::replica::shard::request::ShardOp;
use crate::route::ShardRouter;

const PRODUCTS_PER_COMMAND: usize = 1_000;
const COMMAND_TIMEOUT: Duration = Duration::from_secs(1);

/// By the hash of the id. Only a product that exists can be sold out, which bounds the entries.
type Counts = PrehashedMap<u64, (ProductId, u64)>;

/// Each thread counts by itself, because a crowd wants the same product. Only `take` locks another thread's counts.
#[derive(Default)]
pub(crate) struct RefusalCounts(ThreadLocal<CachePadded<Mutex<Counts>>>);

impl RefusalCounts {
    /// Counts the commands that were refused as sold out. It locks once for each run of one product.
    #[inline]
    pub(crate) fn count<'a>(&self, refusals: impl IntoIterator<Item = (&'a Command, &'a Refusal)>) {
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
        let mut counts = lock(self.0.get_or_default());
        let (_, total) = counts.entry(unkeyed_hash(product)).or_insert_with(|| (product.clone(), 0));
        *total += count;
    }

    /// Removes and returns the sums over all threads, including those that have ended.
    fn take(&self) -> BTreeMap<ProductId, u64> {
        let mut totals = BTreeMap::new();
        for counts in &self.0 {
            let counts = std::mem::take(&mut *lock(counts));
            for (product, count) in counts.into_values() {
                *totals.entry(product).or_default() += count;
            }
        }
        totals
    }
}

fn lock(counts: &Mutex<Counts>) -> MutexGuard<'_, Counts> {
    counts.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Returns the command of `op` and its refusal, if it was refused.
pub(crate) fn refused_command<'a, K>(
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
        for (product, count) in pending.take() {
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

#[cfg(test)]
mod tests {
    use std::sync::Barrier;

    use super::*;

    #[test]
    fn every_refusal_of_every_thread_is_taken_once() {
        let counts = RefusalCounts::default();
        let product: ProductId = "shoe".parse().expect("a product id");
        let all_started = Barrier::new(5);
        let take = || counts.take().remove(&product).unwrap_or(0);

        let taken_meanwhile: u64 = std::thread::scope(|scope| {
            for _ in 0..4 {
                scope.spawn(|| {
                    counts.add(&product, 5);
                    all_started.wait();
                    for _ in 0..10_000 {
                        counts.add(&product, 1);
                    }
                });
            }
            all_started.wait();
            (0..1_000).map(|_| take()).sum()
        });

        assert_eq!(taken_meanwhile + take(), 40_020);
        assert_eq!(take(), 0);
    }
}
