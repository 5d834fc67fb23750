//! `demo --faults`: breaks the leader of the sale in several ways, one after the other.
//!
//! The crowd would buy the stock within a second, so it waits for the last fault. Until then, each fault gets a few
//! buyers, and others keep the sale busy with holds that they cancel.

use std::time::{Duration, Instant};

use api_model::ClusterStatus;
use clap::ValueEnum;
use cli::cluster_watch::{ClusterWatch, check_healthy};
use cli::output;
use cli::up::{Fault, HEALING_TIMEOUT, LocalCluster, describe_healed};
use indicatif::ProgressBar;
use rand::rngs::StdRng;
use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng};

use super::Error;
use super::leader_kill::{PAYMENT_WAIT, WAIT_TIMEOUT, leader_of_sale, wait_for_leader, wait_until};
use super::sale_plan::DemoPlan;
use super::watch_pace::WatchPace;
use crate::loadgen::{BuyerRation, EventKind, Evidence, LoadProgress, TimelineRecorder};

pub(super) const FAULTS_MAX: usize = 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Step {
    pub(super) fault: Fault,
    /// How long the fault lasts after the sale has resumed.
    duration: Duration,
}

/// Returns the steps for the words of `--faults`. The seed decides their durations, and the order within `all`.
pub(super) fn plan_steps(lists: &[String], seed: u64) -> Result<Vec<Step>, Error> {
    let mut rng = StdRng::seed_from_u64(seed);
    let mut faults = Vec::new();
    for word in lists.iter().flat_map(|list| list.split([',', ' '])).filter(|word| !word.is_empty()) {
        if word.eq_ignore_ascii_case("all") {
            let mut all = Fault::value_variants().to_vec();
            all.shuffle(&mut rng);
            faults.extend(all);
        } else {
            faults.push(
                Fault::from_str(word, true).map_err(|_| Error::UnknownFault { name: word.to_owned() })?,
            );
        }
    }
    if faults.len() > FAULTS_MAX || (faults.is_empty() && !lists.is_empty()) {
        return Err(Error::FaultCount { count: faults.len() });
    }

    let step = |fault| Step { fault, duration: Duration::from_millis(rng.random_range(200..1_500)) };
    Ok(faults.into_iter().map(step).collect())
}

pub(super) struct FaultRunner<'a> {
    pub(super) plan: &'a DemoPlan,
    pub(super) cluster: &'a mut LocalCluster,
    pub(super) watch: ClusterWatch,
    pub(super) progress: &'a LoadProgress,
    pub(super) ration: &'a BuyerRation,
    pub(super) timeline: &'a TimelineRecorder,
    pub(super) bar: &'a ProgressBar,
}

impl FaultRunner<'_> {
    /// Stops at the first fault that the cluster does not recover from. Returns the evidence of recovery.
    pub(super) async fn run(mut self, steps: &[Step]) -> Result<Evidence, Error> {
        let _lift_on_failure = self.ration.lifted.clone().drop_guard();
        // Half of a fault's buyers come before it, and half during it. A third of the stock is left for the crowd.
        let half_ration = self.plan.stock / 3 / u32::try_from(steps.len()).unwrap_or(u32::MAX);

        for (index, step) in steps.iter().enumerate() {
            self.ration.raise(half_ration);
            wait_until(PAYMENT_WAIT, || self.progress.units_in_payment.get() > 0).await;

            let Some(leader) = wait_for_leader(&self.cluster.api_client()?, None).await? else {
                return Ok(Evidence::not_checked(format!("fault {} found no leader to hit", index + 1)));
            };
            let description = step.fault.describe(leader);
            let note = format!("fault {} of {}: {description}", index + 1, steps.len());
            self.bar.suspend(|| output::print_note(note));
            self.timeline.record(EventKind::Fault, Some(leader), description.clone());
            self.cluster.inject(step.fault, leader).await?;
            let granted = self.progress.granted_holds.get();
            self.ration.raise(half_ration);
            if index + 1 == steps.len() {
                self.ration.lifted.cancel();
            }

            let resumed = self.wait_for_sales(leader, granted).await;
            tokio::time::sleep(step.duration + self.plan.watch_delay(WatchPace::leader_downtime)).await;
            let healed = self.undo(leader).await?;
            if let Err(reason) = resumed.and(healed) {
                return Ok(Evidence::new(String::new(), vec![format!("{description}, and then {reason}")]));
            }
        }
        let text = "the sale went on during each fault, and all nodes healed after it";
        Ok(Evidence::new(text.to_owned(), Vec::new()))
    }

    /// Waits until another node leads, and more holds than `granted` have been granted.
    async fn wait_for_sales(&mut self, failed_node: u64, granted: i64) -> Result<(), String> {
        let other_leader = |status: &ClusterStatus| {
            let (_, leader) = leader_of_sale(status);
            leader.filter(|&leader| leader != failed_node).ok_or_else(|| "no node took over".to_owned())
        };
        self.watch.wait_for(WAIT_TIMEOUT, other_leader).await?;

        let has_resumed = wait_until(WAIT_TIMEOUT, || self.progress.granted_holds.get() > granted).await;
        has_resumed.then_some(()).ok_or_else(|| "no hold was granted".to_owned())
    }

    async fn undo(&mut self, node: u64) -> Result<Result<(), String>, Error> {
        let undone_at = Instant::now();
        if let Some(text) = self.cluster.undo(node)? {
            self.timeline.record(EventKind::FaultEnded, Some(node), text);
        }

        let healed = self.watch.wait_for(HEALING_TIMEOUT, |status| check_healthy(status, None)).await;
        if healed.is_ok() {
            let text = describe_healed(self.cluster.nodes.len(), undone_at.elapsed());
            self.timeline.record(EventKind::Healthy, None, text);
        }
        Ok(healed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn faults(list: &str, seed: u64) -> Vec<Fault> {
        plan_steps(&[list.to_owned()], seed).expect("a valid list").iter().map(|step| step.fault).collect()
    }

    #[test]
    fn list_keeps_its_order_and_the_seed_orders_all() {
        assert_eq!(faults("Wipe, kill,kill ", 1), [Fault::Wipe, Fault::Kill, Fault::Kill]);
        assert_eq!(faults("all", 1), faults("all", 1));
        assert!((2..10).any(|seed| faults("all", seed) != faults("all", 1)));
        assert!(Fault::value_variants().iter().all(|fault| faults("all", 1).contains(fault)));
    }
}
