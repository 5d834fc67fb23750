//! Finds costs that grow faster than their job. It sends the requests of `requests.txt` to two shops, of which one is ten
//! times as large as the other.

mod shop;

use std::fmt::Write;
use std::path::Path;
use std::time::Instant;

use serde_json::{Value, json};

use self::shop::Shop;
use crate::measure::{min_median_max, ratio_min_median_max};
use crate::options::RunOptions;
use crate::report::ScenarioReport;

const REQUESTS: &str = include_str!("requests.txt");
const USUAL_PRODUCT_COUNT: usize = 500;
const QUICK_PRODUCT_COUNT: usize = 50;

#[derive(clap::Args)]
#[command(mut_arg("rounds", |arg| arg.default_value("15")))]
pub(crate) struct Options {
    #[command(flatten)]
    pub(crate) run: RunOptions,
}

/// A shop, and the milliseconds of each request in each round.
struct Subject {
    shop: Shop,
    times: Vec<Vec<f64>>,
    hold: String,
    order: String,
}

pub(crate) async fn run(options: &Options, binary: &Path) -> ScenarioReport {
    let requests = Vec::from_iter(REQUESTS.lines().filter(|line| !line.is_empty() && !line.starts_with('#')));
    let usual = if options.run.quick { QUICK_PRODUCT_COUNT } else { USUAL_PRODUCT_COUNT };
    let mut subjects = Vec::new();
    for product_count in [usual, 10 * usual] {
        let shop = Shop::start(binary, product_count).await;
        let times = vec![Vec::new(); requests.len()];
        subjects.push(Subject { shop, times, hold: String::new(), order: String::new() });
    }

    for round in 0..options.run.round_count() {
        for (index, request) in requests.iter().enumerate() {
            for subject in &mut subjects {
                let milliseconds = subject.time(request, round).await;
                subject.times[index].push(milliseconds);
            }
        }
    }

    let mut rows = Vec::from_iter(requests.iter().enumerate().map(|(index, request)| {
        let [usual, large] = [0, 1].map(|size| &subjects[size].times[index]);
        let median = |times| min_median_max(times, f64::clone)[1];
        (*request, median(usual), median(large), ratio_min_median_max(large, usual, f64::clone)[1])
    }));
    rows.sort_by(|one, other| other.3.total_cmp(&one.3));

    let mut text = " ratio  usual ms  large ms  request\n".to_owned();
    for (request, usual, large, ratio) in &rows {
        writeln!(text, "{ratio:6.1} {usual:9.2} {large:9.2}  {request:.100}").unwrap();
    }
    ScenarioReport { text, json: json!({ "requests": rows }), ratio_rows: Vec::new() }
}

impl Subject {
    /// Sends a line of `requests.txt`, and returns its milliseconds per response.
    async fn time(&mut self, line: &str, round: usize) -> f64 {
        let line = line
            .replace("{n}", &round.to_string())
            .replace("{hold}", &self.hold)
            .replace("{order}", &self.order)
            .replace("{cart}", &shop::cart_lines());
        let mut words = line.splitn(4, ' ');
        let [caller, method, path] = [(); 3].map(|()| words.next().unwrap());
        let buyer = (caller != "staff").then(|| format!("{caller}-{round}"));
        let body = words.next().map(|text| serde_json::from_str::<Value>(text).unwrap());

        let started_at = Instant::now();
        let mut response = self.shop.call(buyer.as_deref(), method, path, body).await;
        let mut page_count = 1;
        while path.ends_with("limit=100") && response["has_more"] == true {
            let path = format!("{path}&after={}", response["next_cursor"].as_str().unwrap());
            response = self.shop.call(buyer.as_deref(), method, &path, None).await;
            page_count += 1;
        }
        let milliseconds = started_at.elapsed().as_secs_f64() * 1e3 / f64::from(page_count);

        if method == "POST" && path.ends_with("/reservations") {
            response["id"].as_str().unwrap().clone_into(&mut self.hold);
        } else if let Some(order) = response["order_id"].as_str() {
            order.clone_into(&mut self.order);
        }
        milliseconds
    }
}
