//! Lets only as many attempts with JWTs go ahead as could take a product's free units. The others wait for their results,
//! after which most can be refused without a signature check. ADR 43 has the argument.
//!
//! Nothing here knows a buyer or a key. The limit on requests in flight bounds the lines.

use std::collections::{BTreeMap, HashMap};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use engine::view::ProductView;
use engine::{ProductId, ProductStatus, ShardId};
use tokio::sync::oneshot;
use tokio::time::timeout_at;

use super::context::HandlerContext;
use crate::backend_api::SubmitError;

/// How many more attempts go ahead than there are free units, in case some fail.
const MARGIN: u64 = 2;
/// No attempt waits longer while its shard has a leader. The default heartbeat notices a dead machine well before.
pub(crate) const WAIT_MAX: Duration = Duration::from_secs(1);

/// When an attempt was read, and a number that makes that unique.
type Position = (u64, u64);

/// A node's lines, by product or group. Only those with an attempt exist.
#[derive(Default)]
pub(crate) struct StockLines(Mutex<HashMap<ProductId, Line>>);

impl StockLines {
    fn lock(&self) -> MutexGuard<'_, HashMap<ProductId, Line>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[derive(Default)]
struct Line {
    /// The attempts that have gone ahead and not ended. The end of each moves the line, so it is never 0 while some wait.
    ahead_count: u64,
    /// Grows with each attempt that ends while others wait, so that attempts that fail cannot hold up the line.
    widening: u64,
    next_number: u64,
    /// Dropping the sender lets an attempt go ahead.
    waiting: BTreeMap<Position, (ProductId, oneshot::Sender<()>)>,
}

impl Line {
    fn has_room(&self, earlier_count: u64, free_units: u64) -> bool {
        earlier_count < free_units.saturating_add(MARGIN + self.widening)
    }

    fn let_go(&mut self, position: Position) {
        self.ahead_count += u64::from(self.waiting.remove(&position).is_some());
    }
}

/// An attempt's part in its line, which ends when this is dropped.
pub(crate) struct Turn<'c> {
    context: &'c HandlerContext,
    line: ProductId,
    position: Position,
    pub(crate) has_waited: bool,
}

/// Returns `None` if the product's attempts can be refused.
pub(crate) fn free_units(product: &ProductView) -> Option<u64> {
    (product.status == ProductStatus::Open).then(|| product.room().available)
}

/// Products that are short of room in a quota share their group's line.
fn line_of(product: &ProductView) -> ProductId {
    let is_shared = product.quota_room.is_some_and(|room| room.available <= product.stock.available);
    let group = is_shared.then(|| product.id.group().parse().ok()).flatten();
    group.unwrap_or_else(|| product.id.clone())
}

impl HandlerContext {
    /// Waits until an attempt that needs `product` may go ahead, or can be refused. `read_at_us` is its position.
    pub(crate) async fn wait_for_turn(
        &self,
        shard: ShardId,
        product: &ProductView,
        read_at_us: u64,
        deadline: Instant,
    ) -> Result<Turn<'_>, SubmitError> {
        let (turn, go) = self.join_line(product, read_at_us);
        let Some(mut go) = go else { return Ok(turn) };
        self.metrics.attempts_waited.inc();

        let waited = Duration::from_micros(platform::micros_since_boot().saturating_sub(read_at_us));
        let mut wait = WAIT_MAX.saturating_sub(waited);
        while timeout_at(deadline.min(Instant::now() + wait).into(), &mut go).await.is_err() {
            if Instant::now() >= deadline {
                return Err(SubmitError::Unavailable);
            }
            // Without a leader, a signature check would gain nothing.
            if self.backend.shard_client.knows_leader(shard) {
                self.stock_lines
                    .lock()
                    .get_mut(&turn.line)
                    .expect("it has this attempt")
                    .let_go(turn.position);
            }
            wait = WAIT_MAX;
        }
        Ok(turn)
    }

    fn join_line(&self, product: &ProductView, read_at_us: u64) -> (Turn<'_>, Option<oneshot::Receiver<()>>) {
        let key = line_of(product);
        let mut lines = self.stock_lines.lock();
        let line = lines.entry(key.clone()).or_default();
        let position = (read_at_us, line.next_number);
        line.next_number += 1;

        let earlier_count = line.ahead_count + line.waiting.len() as u64;
        let go = if line.has_room(earlier_count, free_units(product).unwrap_or(0)) {
            line.ahead_count += 1;
            None
        } else {
            let (sender, go) = oneshot::channel();
            line.waiting.insert(position, (product.id.clone(), sender));
            Some(go)
        };
        (Turn { context: self, line: key, position, has_waited: go.is_some() }, go)
    }
}

impl Drop for Turn<'_> {
    fn drop(&mut self) {
        let mut lines = self.context.stock_lines.lock();
        let Some(line) = lines.get_mut(&self.line) else { return };
        if line.waiting.remove(&self.position).is_some() {
            return;
        }
        line.ahead_count -= 1;
        line.widening += 1;

        while let Some((&position, (product, _))) = line.waiting.first_key_value() {
            let product = self.context.backend.shard_client.cached_product(product);
            let free_units = product.and_then(|product| free_units(&product));
            if free_units.is_some_and(|units| !line.has_room(line.ahead_count, units)) {
                debug_assert!(line.ahead_count > 0, "the end of another attempt will move the line");
                return;
            }
            line.let_go(position);
        }

        line.widening = 0;
        if line.ahead_count == 0 {
            lines.remove(&self.line);
        }
    }
}
