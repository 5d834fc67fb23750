//! Runs a representative mix of loads for profile-guided optimization.
//!
//! An instrumented process writes its profile only if it exits normally, so every server here is stopped
//! gracefully.

use std::path::Path;
use std::rc::Rc;
use std::time::Duration;

use clap::{Args, Parser};

use crate::baselines::Baseline;
use crate::load::{RESERVATION_GRANTED_STATUS, RESERVATION_REFUSED_STATUS};
use crate::measure::server_under_load::ServerUnderTest;
use crate::options::HttpOptions;
use crate::scenarios::batch_reservations;
use crate::scenarios::production_overhead::ProductionCase;
use crate::server_setup::LoadSetup;

/// A snapshot threshold that is low enough for the nodes to write a snapshot, and to load it when they
/// restart.
const LOW_SNAPSHOT_THRESHOLD: (&str, &str) = ("FLASHSALE__STORAGE__SNAPSHOT_LOG_BYTES", "2MiB");

#[derive(Args)]
pub(crate) struct Options {
    /// Shorten every load, as a smoke test.
    #[arg(long)]
    quick: bool,
    /// Exercise only flashsale, not the baseline servers that it is compared with.
    #[arg(long)]
    no_baselines: bool,
}

pub(crate) fn run(options: &Options, binary: &Path) {
    let defaults = HttpOptions::parse_from(["train"]);
    let with_duration = |mut setup: LoadSetup, seconds: u64| {
        setup.load.round_duration = Duration::from_millis(if options.quick { 100 } else { seconds * 1_000 });
        setup
    };
    let with_batches = |setup: &LoadSetup| {
        setup.clone().with_batches(
            batch_reservations::DEFAULT_BATCH_SIZE.into(),
            batch_reservations::DEFAULT_BATCH_CONNECTION_COUNT.into(),
        )
    };
    let train_baseline = |setup: &LoadSetup, baseline: Baseline, cluster: &ServerUnderTest| {
        if !options.no_baselines && setup.start_baseline_target(baseline, cluster).is_none() {
            eprintln!(
                "the {} baseline is not trained because its database is not installed",
                baseline.name()
            );
        }
    };

    eprintln!("training: refusals");
    let refusal_setup = with_duration(LoadSetup::new(&defaults, RESERVATION_REFUSED_STATUS), 4);
    let cluster = refusal_setup.start_cluster_target("refusals", binary);
    train_baseline(&refusal_setup, Baseline::Bare, &cluster);
    with_duration(with_batches(&refusal_setup), 2).warm_up_target("batched refusals", cluster.server);

    eprintln!("training: holds and a restart");
    let reservation_setup = with_duration(LoadSetup::new(&defaults, RESERVATION_GRANTED_STATUS), 4);
    let mut server = Rc::new(reservation_setup.start_cluster(binary, &[LOW_SNAPSHOT_THRESHOLD]));
    for setup in [reservation_setup.clone(), with_duration(with_batches(&reservation_setup), 2)] {
        train_baseline(&setup, Baseline::Redis, &setup.warm_up_target("holds", Rc::clone(&server)));
    }
    Rc::get_mut(&mut server).unwrap().restart();
    with_duration(reservation_setup, 1).warm_up_target("holds after a restart", server);

    eprintln!("training: TLS, JWTs, limits and new connections");
    for case in [ProductionCase::All, ProductionCase::Holds] {
        let mut setup = with_duration(case.load_setup(&defaults), 2);
        let cluster = setup.start_cluster_target("new connections", binary);
        train_baseline(&setup, case.baseline(), &cluster);
        setup.load.workload.reconnects = false;
        train_baseline(&setup, case.baseline(), &setup.warm_up_target("keep-alive", cluster.server));
    }

    eprintln!("training: JWTs that were seen before");
    let mut setup = with_duration(refusal_setup.with_jwts(), 1);
    let cluster = setup.start_cluster_target("first-seen JWTs", binary);
    setup.load.workload.repeats_buyer = true;
    setup.warm_up_target("known JWTs", cluster.server);
}
