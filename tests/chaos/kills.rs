//! Kills random nodes at random times while buyers reserve stock, and checks the cluster's invariants.
//!
//! For the long version, run `FLASHSALE_KILLS=200 FLASHSALE_SEED=7 .ci/extended kills`.
//! Set `FLASHSALE_BIN` to test a different binary.

use std::time::Duration;

use cluster::invariants::{check_cluster_state, check_idempotent_replays};
use cluster::{
    AvailabilityProbe, BuyerLoad, Cluster, ClusterSettings, KillCycle, KillTarget, LoadProfile, Product,
    ReservationAttempt, TestRng, count_granted, count_unknown_outcomes, env_number, if_short_run_else,
};

const UNITS_PER_PRODUCT: u64 = 60;
/// Number of kills between invariant checks.
const KILLS_PER_ROUND: u64 = 5;
/// Number of kills in a long test run. `FLASHSALE_KILLS` overrides it.
const LONG_RUN_KILLS: u64 = 10;
/// Number of kills in a short test run. If no kill has interrupted a request by then, the run continues up to
/// `LONG_RUN_KILLS`.
const SHORT_RUN_KILLS: u64 = 3;

#[tokio::test]
#[ignore = "run by .ci/slow-tests"]
async fn invariants_hold_under_random_kills() {
    let requested_kill_count = env_number("FLASHSALE_KILLS");
    let (kills_min, kills_max) = (
        requested_kill_count.unwrap_or(if_short_run_else(SHORT_RUN_KILLS, LONG_RUN_KILLS)),
        requested_kill_count.unwrap_or(LONG_RUN_KILLS),
    );
    let mut cluster = Cluster::start(ClusterSettings::with_small_log()).await;
    let mut rng = TestRng::new(cluster.seed, u64::MAX);
    let mut probe = AvailabilityProbe::start(&cluster).await;
    let (mut all_request_records, mut kills_done) = (Vec::new(), 0);
    while kills_done < kills_min
        || (kills_done < kills_max && count_unknown_outcomes(&all_request_records) == 0)
    {
        let kills_goal = if kills_done < kills_min { kills_min } else { kills_max };
        let round_kill_count = KILLS_PER_ROUND.min(kills_goal - kills_done);
        let round_request_records =
            run_round(&mut cluster, &mut probe, &mut rng, kills_done, round_kill_count).await;
        check_cluster_state(&cluster, &round_request_records).await;
        all_request_records.extend(round_request_records);
        kills_done += round_kill_count;
        let (request_count, granted_count) = (all_request_records.len(), count_granted(&all_request_records));
        let ambiguous_count = count_unknown_outcomes(&all_request_records);
        eprintln!(
            "{kills_done} of {kills_min} kills: {request_count} attempts, {granted_count} granted, {ambiguous_count} ambiguous"
        );
    }
    if kills_done > kills_min.min(KILLS_PER_ROUND) {
        // Writes acknowledged in earlier rounds must have survived all later kills.
        check_cluster_state(&cluster, &all_request_records).await;
    }
    check_idempotent_replays(&cluster, &all_request_records).await;
    assert!(count_unknown_outcomes(&all_request_records) > 0, "no kill interrupted a request");
}

/// Kills and restarts a node `kill_count` times under load. Returns the records of all reservation requests.
async fn run_round(
    cluster: &mut Cluster,
    probe: &mut AvailabilityProbe,
    rng: &mut TestRng,
    kills_done: u64,
    kill_count: u64,
) -> Vec<ReservationAttempt> {
    let product = Product::new(format!("drop-{kills_done}"), UNITS_PER_PRODUCT);
    let profile = LoadProfile {
        buyer_count: 32,
        delay_between_buyers: Duration::from_millis(5),
        ..LoadProfile::default()
    };
    let load = BuyerLoad::start_with_stock_sampling(cluster, product, profile).await;
    for _ in 0..kill_count {
        load.wait_for_reserved_units(1).await;
        KillCycle::run(cluster, probe, rng, &load.current_product(), KillTarget::Random).await;
    }
    load.stop().await
}
