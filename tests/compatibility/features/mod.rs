//! Uses each feature over HTTP, before and after a running cluster activates its rules version.

mod case;
mod rules_8;

use std::panic::AssertUnwindSafe;

use cluster::invariants::check_cluster_state;
use cluster::{Cluster, ClusterSettings, NODE_IDS, wait_until};
use engine::{Feature, MAX_STATE_MACHINE_VERSION, OLDEST_SERVED_VERSION};
use futures_util::FutureExt;
use futures_util::future::join_all;

use self::case::Case;
use super::TIMEOUT;

/// The node that holds the cluster back. The others keep running, so they must notice each activation.
const OLD_NODE: u64 = 3;
const RULES_VARIABLE: &str = "FLASHSALE_INJECTED_RULES";

async fn run(feature: Feature, case: &Case<'_>) {
    match feature {
        Feature::MatchedReturns => rules_8::matched_returns(case).await,
        Feature::UsedKeys => rules_8::used_keys(case).await,
        Feature::ExpectedRefunds => rules_8::expected_refunds(case).await,
        Feature::Clearances => rules_8::clearances(case).await,
        Feature::SafeDefaults => rules_8::safe_defaults(case).await,
        Feature::SaleSchedules => rules_8::sale_schedules(case).await,
        Feature::Drafts => rules_8::drafts(case).await,
        Feature::PriceChanges => rules_8::price_changes(case).await,
        Feature::TrialCodes => rules_8::trial_codes(case).await,
        Feature::ExactEdits => rules_8::exact_edits(case).await,
        Feature::PurchaseFacts => rules_8::purchase_facts(case).await,
        Feature::Exchanges => rules_8::exchanges(case).await,
        // They need an identity provider, so `e2e::identity_provider` has their cases.
        Feature::AccountLinks | Feature::RemoteRefusals => {}
        _ => panic!("{feature:?} needs a case"),
    }
}

async fn run_cases(cluster: &Cluster, version: u16, is_active: bool) {
    let features = Feature::ALL.iter().filter(|feature| feature.version() == version);
    let failures = join_all(features.map(async |&feature| {
        let case = Case::start(cluster, feature, is_active).await;
        AssertUnwindSafe(Box::pin(run(feature, &case))).catch_unwind().await.err().map(|_| feature)
    }));

    let failed = Vec::from_iter(failures.await.into_iter().flatten());
    assert_eq!(failed, [], "these cases failed; their rules were active: {is_active}");
}

async fn await_rules(cluster: &Cluster, version: u16) {
    let sum = u64::from(version * cluster.shard_count());
    for node in NODE_IDS {
        wait_until(&format!("node {node} has rules {version}"), TIMEOUT, async || {
            cluster.api.metric_sum(node, "flashsale_rules", "").await == Some(sum)
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_feature_starts_with_its_rules_version() {
    let mut cluster = Cluster::prepare(ClusterSettings::light_load());
    cluster.node(OLD_NODE).set_env(RULES_VARIABLE, OLDEST_SERVED_VERSION);
    cluster.start_all().await;
    await_rules(&cluster, OLDEST_SERVED_VERSION).await;

    for version in OLDEST_SERVED_VERSION + 1..=MAX_STATE_MACHINE_VERSION {
        run_cases(&cluster, version, false).await;

        cluster.stop(OLD_NODE).await;
        cluster.node(OLD_NODE).set_env(RULES_VARIABLE, version);
        cluster.start_and_wait(&[OLD_NODE]).await;
        await_rules(&cluster, version).await;

        run_cases(&cluster, version, true).await;
    }

    check_cluster_state(&cluster, &[]).await;
}
