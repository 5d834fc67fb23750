//! Measures how much CPU time JWT authentication adds to a refused reservation request, when the node has
//! verified the same token before.
//!
//! The benchmark compares two clusters that are sold out and so refuse every request. One identifies buyers
//! by ES256 tokens, and the other by the `Buyer-Id` header alone. Each client is one buyer, who retries with
//! new idempotency keys.

use std::path::Path;

use clap::Args;

use crate::load::RESERVATION_REFUSED_STATUS;
use crate::measure::comparison::{Comparison, Metric};
use crate::measure::server_under_load::ServerUnderTest;
use crate::report::ScenarioReport;
use crate::server_setup::{CommonOptions, LoadSetup};

const BUYER_ID_TARGET_NAME: &str = "Buyer-Id";

#[derive(Args)]
#[command(mut_arg("rounds", |arg| arg.default_value("21")), mut_arg("seconds", |arg| arg.default_value("0.5")))]
pub(crate) struct Options {
    #[command(flatten)]
    pub(crate) common: CommonOptions,
}

pub(crate) fn run(options: &Options, binary: &Path) -> ScenarioReport {
    let buyer_id_setup = LoadSetup::new(&options.common.http, RESERVATION_REFUSED_STATUS);
    let jwt_setup = buyer_id_setup.clone().with_jwts();
    // Make each client keep one buyer id. Set this only after a cluster has started and sold out, because
    // selling out needs a new buyer for each unit.
    let keep_buyer_ids = |mut target: ServerUnderTest| {
        target.load.workload.repeats_buyer = true;
        target
    };
    let targets = [
        Some(jwt_setup.start_cluster_target("JWT", binary)),
        jwt_setup.start_other_build_target(&options.common),
        Some(buyer_id_setup.start_cluster_target(BUYER_ID_TARGET_NAME, binary)),
    ];
    let comparison = Comparison::run(targets.map(|target| target.map(keep_buyer_ids)), &options.common);
    let row_label = "Refusal with a JWT seen before: CPU time ÷ one with `Buyer-Id`";
    comparison.report(
        "jwt",
        &[BUYER_ID_TARGET_NAME],
        [comparison.ratio_row(row_label, Metric::CpuPerRequest, BUYER_ID_TARGET_NAME)],
    )
}
