//! Predicts which attempts get a crowd refusal (ADR 45). A wrong prediction only costs time.

use std::collections::BTreeMap;

use crossbeam_utils::sync::ShardedLockReadGuard;
use engine::access::AccessModeKind;
use engine::command::Reserve;
use engine::view::ProductView;
use engine::{AdmittedFilter, Command, ProductId, ProductStatus, Shard, ShardId, unkeyed_hash};

use super::{CacheState, ProductCache};
use crate::base::prehashed_map::PrehashedMap;
use crate::replica::shard::refusals::round::Obstacle;

/// Kept apart from the products' views, so that a lookup in a large catalog stays within the CPU's cache.
#[derive(Default)]
pub(super) struct Obstacles {
    /// The products without lanes that are not open or require a code. `Open` therefore means the latter.
    products: PrehashedMap<Obstacle, ProductStatus>,
    /// The groups with a queue or a draw, as local replicas last reported them.
    groups: PrehashedMap<Obstacle, ShardId>,
    admitted_buyers: BTreeMap<ShardId, AdmittedFilter>,
}

/// What a local replica reports about its queues and draws.
#[derive(Default)]
pub(crate) struct AccessUpdate {
    changed_modes: Vec<(Obstacle, AccessModeKind)>,
    admitted_buyers: AdmittedFilter,
}

impl AccessUpdate {
    pub(crate) fn take_from(engine: &mut Shard) -> AccessUpdate {
        let changed_modes = engine
            .take_changed_access_modes()
            .map(|(group, mode)| (Obstacle::access_mode(group), mode))
            .collect();
        AccessUpdate { changed_modes, admitted_buyers: engine.admitted_buyers().clone() }
    }
}

impl Obstacles {
    /// Adds the product to `removed` if more buyers can now reserve it.
    pub(super) fn update_product(&mut self, view: &ProductView, removed: &mut Vec<Obstacle>) {
        let obstacle = Obstacle::product(&view.id);
        let is_open = view.status == ProductStatus::Open;
        let is_removed = if view.terms.lane_count > 1 || (is_open && !*view.details.requires_code) {
            self.products.remove(&obstacle).is_some()
        } else {
            let previous = self.products.insert(obstacle, view.status);
            is_open && previous.is_some_and(|status| status != ProductStatus::Open)
        };
        if is_removed {
            removed.push(obstacle);
        }
    }

    /// Returns the obstacles that the update removes.
    pub(super) fn update_access(
        &mut self,
        shard: ShardId,
        update: AccessUpdate,
        is_snapshot: bool,
    ) -> Vec<Obstacle> {
        if is_snapshot {
            self.groups.retain(|_, owner| *owner != shard);
        }
        self.admitted_buyers.insert(shard, update.admitted_buyers);

        let mut removed = Vec::new();
        for (obstacle, mode) in update.changed_modes {
            if mode != AccessModeKind::Open {
                self.groups.insert(obstacle, shard);
            } else if self.groups.remove(&obstacle).is_some() {
                removed.push(obstacle);
            }
        }
        removed
    }

    fn status(&self, product: &ProductId) -> Option<ProductStatus> {
        self.products.get(&Obstacle::product(product)).copied()
    }

    fn blocks_a_line(&self, reserve: &Reserve) -> bool {
        let mut statuses = reserve.lines().filter_map(|(product, _)| self.status(product));
        !self.products.is_empty()
            && statuses.any(|status| status != ProductStatus::Open || reserve.code().is_none())
    }

    fn blocks_buyer(&self, reserve: &Reserve) -> bool {
        if self.groups.is_empty() || reserve.code().is_some() {
            return false;
        }
        let shard = self.groups.get(&Obstacle::access_mode(reserve.product.group()));
        let admitted = shard.and_then(|shard| self.admitted_buyers.get(shard));
        admitted.is_some_and(|admitted| !admitted.may_contain(unkeyed_hash(&reserve.buyer)))
    }
}

/// The crowd refusals that a caller can make use of.
#[derive(Clone, Copy)]
pub(crate) enum RefusalKinds {
    /// Those that do not depend on the buyer, which a node without a replica can predict too.
    OfProducts,
    All,
}

/// Locks the cache, so that a change to a product cannot reorder the attempts of one request.
pub(crate) struct RefusalForecast<'a>(ShardedLockReadGuard<'a, CacheState>);

impl RefusalForecast<'_> {
    #[inline]
    pub(crate) fn expects(&self, kinds: RefusalKinds, command: &Command) -> bool {
        let Some(attempt) = command.reservation_attempt() else { return false };
        let reserve = attempt.reserve;
        let obstacles = &self.0.obstacles;
        match kinds {
            RefusalKinds::OfProducts => obstacles.blocks_a_line(reserve),
            RefusalKinds::All => obstacles.blocks_a_line(reserve) || obstacles.blocks_buyer(reserve),
        }
    }
}

impl ProductCache {
    /// Returns whether `group` has a queue or a draw. Only a local replica reports that.
    pub(crate) fn requires_admission(&self, group: &str) -> bool {
        let groups = &self.read().obstacles.groups;
        !groups.is_empty() && groups.contains_key(&Obstacle::access_mode(group))
    }

    pub(crate) fn refusal_forecast(&self) -> RefusalForecast<'_> {
        RefusalForecast(self.read())
    }
}
