//! Runs a representative mix of loads for profile-guided optimization.
//!
//! An instrumented process writes its profile when it exits normally, which every server here does.

use std::path::Path;
use std::rc::Rc;
use std::time::Duration;

use clap::{Args, Parser};
use harness::{GRANTED, HttpOptions, REFUSED};

use crate::baselines::Baseline;
use crate::batch;
use crate::production::Part;
use crate::setup::Setup;
use crate::target::Target;

/// A snapshot threshold that is low enough for the nodes to write a snapshot, and to load it when they
/// restart.
const SNAPSHOT_OFTEN: (&str, &str) = ("FLASHSALE__STORAGE__SNAPSHOT_LOG_BYTES", "2MiB");

#[derive(Args)]
pub(crate) struct Options {
    /// Shorten every load, as a smoke test.
    #[arg(long)]
    quick: bool,
    /// Exercise only the server.
    #[arg(long)]
    no_baselines: bool,
}

pub(crate) fn run(options: &Options, binary: &Path) {
    let defaults = HttpOptions::parse_from(["train"]);
    let lasting = |mut setup: Setup, seconds: u64| {
        setup.load.round_duration = Duration::from_millis(if options.quick { 100 } else { seconds * 1_000 });
        setup
    };
    let batched = |setup: &Setup| setup.clone().with_batches(batch::SIZE.into(), batch::CONNECTIONS.into());
    let train_baseline = |setup: &Setup, baseline: Baseline, cluster: &Target| {
        if !options.no_baselines && setup.baseline(baseline, cluster).is_none() {
            eprintln!(
                "the {} baseline is not trained because its database is not installed",
                baseline.name()
            );
        }
    };

    eprintln!("training: refusals");
    let refusals = lasting(Setup::new(&defaults, REFUSED), 4);
    let cluster = refusals.cluster("refusals", binary);
    train_baseline(&refusals, Baseline::Bare, &cluster);
    lasting(batched(&refusals), 2).target("batched refusals", cluster.server);

    eprintln!("training: holds and a restart");
    let holds = lasting(Setup::new(&defaults, GRANTED), 4);
    let mut server = Rc::new(holds.start_cluster(binary, &[SNAPSHOT_OFTEN]));
    for setup in [holds.clone(), lasting(batched(&holds), 2)] {
        train_baseline(&setup, Baseline::Redis, &setup.target("holds", Rc::clone(&server)));
    }
    Rc::get_mut(&mut server).unwrap().restart();
    lasting(holds, 1).target("holds after a restart", server);

    eprintln!("training: TLS, JWTs, limits and new connections");
    for part in [Part::All, Part::Holds] {
        let mut setup = lasting(part.setup(&defaults), 2);
        let cluster = setup.cluster("new connections", binary);
        train_baseline(&setup, part.baseline(), &cluster);
        setup.load.workload.reconnects = false;
        train_baseline(&setup, part.baseline(), &setup.target("keep-alive", cluster.server));
    }

    eprintln!("training: JWTs that were seen before");
    let mut setup = lasting(refusals.with_jwts(), 1);
    let cluster = setup.cluster("first-seen JWTs", binary);
    setup.load.workload.repeats_buyer = true;
    setup.target("known JWTs", cluster.server);
}
