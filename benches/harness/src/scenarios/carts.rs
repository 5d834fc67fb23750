//! Compares the CPU time of carts, quotas and access codes with that of their plain counterparts.

use std::path::Path;
use std::rc::Rc;

use clap::Args;
use reqwest::Method;
use serde_json::{Value, json};

use super::builds::fill;
use super::summary_table::format_markdown;
use crate::load::{RESERVATION_GRANTED_STATUS, RESERVATION_REFUSED_STATUS};
use crate::measure::comparison::{Comparison, Metric};
use crate::report::ScenarioReport;
use crate::server::Server;
use crate::server_setup::{CommonOptions, LoadSetup};

const LINES: [&str; 3] = ["sample.a", "sample.b", "sample.c"];
const HIDDEN: &str = "sample.hidden";
const FEW_CODES: u64 = 1_000;

#[derive(Args)]
#[command(mut_arg("rounds", |arg| arg.default_value("21")), mut_arg("seconds", |arg| arg.default_value("0.5")))]
pub(crate) struct Options {
    #[command(flatten)]
    pub(crate) common: CommonOptions,
    /// Number of buyers who get a hold before the first round, and of codes.
    #[arg(long, default_value_t = 1_000_000, default_value_if("quick", "true", "5000"))]
    buyers: u64,
}

pub(crate) fn run(Options { common, buyers }: &Options, binary: &Path) -> ScenarioReport {
    let setup = |status, products: &[&str], code_count| {
        let mut setup = LoadSetup::new(&common.http, status);
        let workload = &mut setup.load.workload;
        workload.products = products.iter().map(|&id| id.to_owned()).collect();
        (workload.is_cart, workload.code_count) = (products.len() > 1, code_count);
        setup
    };
    let hold = |products, code_count| setup(RESERVATION_GRANTED_STATUS, products, code_count);
    let refusal = |product| setup(RESERVATION_REFUSED_STATUS, &[product], None);
    let [many, few] = [*buyers, FEW_CODES].map(|code_count| {
        let server = hold(&[], None).start_cluster(binary, &[]);
        create_sale(&server, code_count);
        fill(&server, *buyers);
        Rc::new(server)
    });
    let pairs = [
        (
            "A hold among many codes ÷ among 1,000",
            hold(&[HIDDEN], Some(*buyers)),
            hold(&[HIDDEN], Some(FEW_CODES)),
            &few,
        ),
        ("A refusal by a quota ÷ by stock", refusal("sample.full"), refusal("sample.gone"), &many),
        ("A cart of three lines ÷ a hold", hold(&LINES, None), hold(&LINES[..1], None), &many),
    ];
    let mut report = ScenarioReport::join(pairs.map(|(title, feature, plain, plain_server)| {
        let targets = [
            feature.warm_up_target("flashsale", Rc::clone(&many)),
            plain.warm_up_target("plain", Rc::clone(plain_server)),
        ];
        let comparison = Comparison::run(targets.map(Some), common);
        let label = format!("{title}: CPU time of all nodes");
        comparison.report(title, &[], [comparison.ratio_row(&label, Metric::CpuPerRequest, "plain")])
    }));
    report.text += &format_markdown(&report.ratio_rows);
    report
}

fn create_sale(server: &Server, code_count: u64) {
    LINES.iter().chain(&[HIDDEN, "sample.full"]).for_each(|id| server.put_product(id, 1_000_000_000));
    server.put_product("sample.gone", 0);
    server.call_as_admin(Method::PATCH, &format!("/v1/products/{HIDDEN}"), json!({ "requires_code": true }));
    let call = |method, path, body| server.call_as_admin(method, &format!("/v1/groups/sample{path}"), body);
    call(Method::PATCH, "", json!({ "carts": true }));
    call(Method::PUT, "/quotas/full", json!({ "capacity": 0, "products": ["sample.full"] }));
    call(Method::PUT, "/code-sets/all", json!({ "unlocks": [HIDDEN], "max_uses": null }));
    for first in (0..code_count).step_by(1_000) {
        let codes: Value = (first..first + 1_000).map(|code| format!("{code:012}")).collect();
        call(Method::POST, "/code-sets/all/codes", json!({ "codes": codes }));
    }
}
