//! Simulated browsers, which send the requests of the sale page (`web/src/shop`) from loading it to an attempt.
//!
//! A browser opens a connection for each burst of requests. A node keeps fewer idle connections than a large crowd
//! has pages, so real browsers must reconnect too.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fmt;
use std::rc::Rc;
use std::time::{Duration, Instant};

use api_model::{EntryWord, QueuePlaceJson, SalePageStockJson};
use cli::admin_client::NodeEndpoint;
use cli::output;
use engine::access::QueueState;
use hdrhistogram::Histogram;
use serde::{Deserialize, Serialize};
use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use tokio::time::{sleep, sleep_until};
use tokio_util::sync::CancellationToken;

use super::buyer::BuyerAttempt;
use super::connection::{Connection, RawResponse};
use super::failover_client::{FailoverClient, TargetNodes};
use super::generator::LoadGenerator;
use super::http_request::RawRequest;
use super::jwt_signer::JwtSigner;
use super::reservation::{AttemptResult, AttemptTiming, record_result};

/// Buyers click within this time after the opening or their turn.
const REACTION_TIME_MAX: Duration = Duration::from_secs(5);
/// A browser gives up after this many failures of one burst.
const TRIES_MAX: u32 = 4;
/// A burst that waits longer for a connection shows that the generator is the limit.
const CONNECTION_WAIT_MAX: Duration = Duration::from_secs(1);

pub(crate) struct BrowserPlan {
    pub(crate) count: u64,
    /// The browsers arrive evenly until then.
    pub(crate) opens_at: Instant,
    /// The paths of the page's script, styles and icon.
    pub(crate) assets: Vec<String>,
    /// Without it, the browsers send the workload's token and `Buyer-Id`.
    pub(crate) signer: Option<JwtSigner>,
    pub(crate) stop: CancellationToken,
}

#[derive(Clone, Debug, Default, Serialize)]
pub(crate) struct BrowserReport {
    count: u64,
    /// Browsers that stopped after repeated failures.
    gave_up: u64,
    connections: u64,
    /// Connections that were opened late, because all that the generator may open were in use.
    delayed_connections: u64,
    requests: BTreeMap<&'static str, RequestStats>,
}

#[derive(Clone, Debug, Serialize)]
struct RequestStats {
    count: u64,
    /// Requests with no response, or with a status that the page does not expect.
    failed: BTreeMap<String, u64>,
    #[serde(rename = "latency_ms", serialize_with = "serialize_percentiles")]
    latency_us: Histogram<u64>,
}

struct Crowd {
    generator: Rc<LoadGenerator>,
    plan: BrowserPlan,
    connections: Semaphore,
    report: RefCell<BrowserReport>,
}

struct Browser {
    crowd: Rc<Crowd>,
    nodes: Rc<TargetNodes>,
    attempt: BuyerAttempt,
    /// The header lines that identify the buyer.
    credentials: String,
}

/// One request of a burst.
struct Fetch {
    kind: &'static str,
    method: &'static str,
    path: String,
    is_public: bool,
}

impl BrowserPlan {
    /// Runs until each browser has a hold, has lost or has given up, and all holds have ended.
    pub(crate) async fn run(self, generator: &Rc<LoadGenerator>) {
        let started_at = Instant::now();
        let count = self.count;
        let opens_at = self.opens_at;
        let connections = Semaphore::new(generator.workload.requests_in_flight_max);
        let crowd = Rc::new(Crowd {
            generator: Rc::clone(generator),
            plan: self,
            connections,
            report: RefCell::default(),
        });

        let mut browsers = JoinSet::new();
        let visits = async {
            for number in 0..count {
                let wait =
                    opens_at.saturating_duration_since(started_at).mul_f64(number as f64 / count as f64);
                sleep_until((started_at + wait).into()).await;
                generator.progress.arrived_buyers.add(1);
                crowd.report.borrow_mut().count += 1;
                browsers.spawn_local(Browser::new(&crowd, number).visit());
            }
            while browsers.join_next().await.is_some() {}
        };
        crowd.plan.stop.run_until_cancelled(visits).await;

        // An attempt that is under way finishes, so that its hold is not left behind.
        while browsers.join_next().await.is_some() {}
        generator.stats.borrow_mut().browsers = Some(crowd.report.take());
        generator.finish_holds().await;
    }
}

/// Loads the page of `group`, and returns the paths of its assets. Also checks that a token of `signer` is accepted.
pub(crate) async fn check_page(
    nodes: &[NodeEndpoint],
    group: &str,
    has_queue: bool,
    signer: Option<&JwtSigner>,
) -> Result<Vec<String>, String> {
    let get = async |node, path: String, headers: String| {
        let no_response = |_| format!("GET {path} got no response");
        let mut connection = Connection::open(node).await.map_err(no_response)?;
        let request = RawRequest::from_browser("GET", &path, &headers, "");
        let response = connection.send(&request).await.map_err(no_response)?;
        if response.status == 200 {
            return Ok(String::from_utf8_lossy(&response.body).into_owned());
        }
        Err(format!(
            "GET {path} returned {}: {}",
            response.status,
            response.str_field("detail").unwrap_or_default()
        ))
    };

    if let Some(signer) = signer {
        let headers = format!("authorization: Bearer {}\r\n", signer.sign("rehearsal-check"));
        get(&nodes[0], format!("/v1/orders?group={group}"), headers).await?;
    }

    // A node can show the earlier mode for a moment, and a browser that saw it would never join the queue.
    for node in nodes.iter().filter(|_| has_queue) {
        for _ in 0..50 {
            let stock = get(node, format!("/v1/shop/{group}/stock"), String::new()).await;
            if !stock.is_ok_and(|stock| !stock.contains(r#""mode":"queue""#)) {
                break;
            }
            sleep(Duration::from_millis(50)).await;
        }
    }

    let html = get(&nodes[0], format!("/shop/{group}"), String::new()).await?;
    Ok(html.split('"').filter(|text| text.starts_with("/assets/")).map(str::to_owned).collect())
}

impl Browser {
    fn new(crowd: &Rc<Crowd>, number: u64) -> Browser {
        let attempt = BuyerAttempt::first(number);
        let workload = &crowd.generator.workload;
        let buyer = attempt.buyer_id(workload);
        let credentials = match (&crowd.plan.signer, &workload.bearer_token) {
            (Some(signer), _) => format!("authorization: Bearer {}\r\n", signer.sign(&buyer)),
            (None, Some(token)) => {
                format!("authorization: Bearer {}\r\nbuyer-id: {buyer}\r\n", token.expose())
            }
            (None, None) => format!("buyer-id: {buyer}\r\n"),
        };
        Browser {
            crowd: Rc::clone(crowd),
            nodes: Rc::new(crowd.generator.nodes.with_own_sessions()),
            attempt,
            credentials,
        }
    }

    /// The load generator's product is its own group.
    fn group(&self) -> &str {
        &self.crowd.generator.workload.product
    }

    async fn visit(self) {
        match self.crowd.plan.stop.run_until_cancelled(self.wait_for_turn()).await {
            Some(Some(true)) => Box::pin(self.reserve()).await,
            Some(None) => self.crowd.report.borrow_mut().gave_up += 1,
            Some(Some(false)) | None => {}
        }
    }

    /// Returns whether the page shows a button to buy, or `None` if it cannot be loaded.
    async fn wait_for_turn(&self) -> Option<bool> {
        let stock = Box::pin(self.load()).await?;
        let can_buy = if stock.queue.is_some() {
            self.wait_in_queue(stock).await?
        } else {
            self.wait_for_opening(stock).await?
        };
        if can_buy {
            sleep(REACTION_TIME_MAX.mul_f64(rand::random())).await;
        }
        Some(can_buy)
    }

    async fn load(&self) -> Option<SalePageStockJson> {
        let group = self.group();
        let public = |kind, path| Fetch { kind, method: "GET", path, is_public: true };
        let mut fetches = vec![public("page", format!("/shop/{group}"))];
        fetches.extend(self.crowd.plan.assets.iter().map(|path| public("assets", path.clone())));
        let list = |path| Fetch { kind: "lists", method: "GET", path, is_public: false };
        fetches.extend([
            public("products", format!("/v1/shop/{group}")),
            list(format!("/v1/reservations?group={group}")),
            list(format!("/v1/orders?group={group}&limit=100")),
            self.stock_fetch(),
        ]);
        self.read(&fetches).await
    }

    fn stock_fetch(&self) -> Fetch {
        Fetch {
            kind: "stock",
            method: "GET",
            path: format!("/v1/shop/{}/stock", self.group()),
            is_public: true,
        }
    }

    fn queue_fetch(&self, kind: &'static str, method: &'static str) -> Fetch {
        Fetch { kind, method, path: format!("/v1/groups/{}/queue", self.group()), is_public: false }
    }

    async fn wait_for_opening(&self, mut stock: SalePageStockJson) -> Option<bool> {
        loop {
            let poll_at = Instant::now() + poll_delay(&stock);
            sleep_until(poll_at.min(self.crowd.plan.opens_at).into()).await;
            if poll_at >= self.crowd.plan.opens_at {
                return Some(has_units(&stock));
            }
            stock = self.read(&[self.stock_fetch()]).await?;
        }
    }

    async fn wait_in_queue(&self, mut stock: SalePageStockJson) -> Option<bool> {
        let join = [self.queue_fetch("place", "GET"), self.queue_fetch("join", "POST")];
        let mut place: QueuePlaceJson = self.read(&join).await?;
        let mut stock_at = Instant::now() + poll_delay(&stock);
        let mut place_at = next_poll(&place);
        while place.status == EntryWord::Waiting && has_units(&stock) {
            if stock_at <= place_at || can_follow(&place, &stock) {
                sleep_until(stock_at.into()).await;
                stock = self.read(&[self.stock_fetch()]).await?;
                stock_at = Instant::now() + poll_delay(&stock);
            } else {
                sleep_until(place_at.into()).await;
                place = self.read(&[self.queue_fetch("place", "GET")]).await?;
                place_at = next_poll(&place);
            }
        }
        Some(place.status == EntryWord::Admitted)
    }

    async fn reserve(&self) {
        let Crowd { generator, .. } = &*self.crowd;
        let headers = format!("{}idempotency-key: {}\r\n", self.credentials, self.attempt.idempotency_key());
        let path = format!("/v1/products/{}/reservations", self.group());
        let request = RawRequest::from_browser("POST", &path, &headers, r#"{"quantity":1}"#);
        let started_at = Instant::now();
        let outcome = {
            let (mut client, _permit) = self.connect().await;
            client.send(&request, false).await
        };
        self.record("attempt", started_at, outcome.response.as_ref().ok(), |status| {
            matches!(status, 201 | 409)
        });
        let timing =
            AttemptTiming { started_at, last_sent_at: outcome.last_sent_at, done_at: Instant::now() };
        let result = outcome.response.as_ref().map(AttemptResult::from_response).map_err(|failure| *failure);
        record_result(generator, self.attempt, timing, result);
        self.burst(&[self.stock_fetch()]).await;
    }

    /// Sends a burst until it succeeds, and parses its last response.
    async fn read<T: for<'a> Deserialize<'a>>(&self, fetches: &[Fetch]) -> Option<T> {
        for failure_count in 0..TRIES_MAX {
            if let Some(response) = Box::pin(self.burst(fetches)).await {
                return serde_json::from_slice(&response.body).ok();
            }
            sleep(Duration::from_millis(500 << failure_count).mul_f64(0.75 + rand::random::<f64>() / 2.0))
                .await;
        }
        None
    }

    async fn burst(&self, fetches: &[Fetch]) -> Option<RawResponse> {
        let (mut client, _permit) = self.connect().await;
        let mut last = None;
        for (index, Fetch { kind, method, path, is_public }) in fetches.iter().enumerate() {
            let mut headers = if *is_public { String::new() } else { self.credentials.clone() };
            if index + 1 == fetches.len() {
                // The side that closes first keeps the port for a minute, and this machine would run out of them.
                headers += "connection: close\r\n";
            }
            let request = RawRequest::from_browser(method, path, &headers, "");
            let started_at = Instant::now();
            last = client.send(&request, false).await.response.ok();
            // The page looks for the buyer's place before it joins.
            let may_be_missing = *kind == "place" && index + 1 < fetches.len();
            let is_expected = |status| status == 200 || (status == 404 && may_be_missing);
            self.record(kind, started_at, last.as_ref(), is_expected).then_some(())?;
        }
        last
    }

    async fn connect(&self) -> (FailoverClient, impl Sized) {
        let started_at = Instant::now();
        let permit = self.crowd.connections.acquire().await;
        let mut report = self.crowd.report.borrow_mut();
        report.connections += 1;
        report.delayed_connections += u64::from(started_at.elapsed() > CONNECTION_WAIT_MAX);
        // A browser stays with one node, as it does when DNS spreads the clients.
        let node = usize::try_from(self.attempt.buyer_number).unwrap_or(0);
        (FailoverClient::new(Rc::clone(&self.nodes), node), permit)
    }

    /// Returns whether the response was expected.
    fn record(
        &self,
        kind: &'static str,
        started_at: Instant,
        response: Option<&RawResponse>,
        is_expected: impl FnOnce(u16) -> bool,
    ) -> bool {
        let mut report = self.crowd.report.borrow_mut();
        let stats = report.requests.entry(kind).or_insert_with(|| RequestStats {
            count: 0,
            failed: BTreeMap::new(),
            latency_us: Histogram::new_with_bounds(1, 60_000_000, 2).expect("the bounds are valid"),
        });
        stats.count += 1;
        stats.latency_us.saturating_record(started_at.elapsed().as_micros().try_into().unwrap_or(u64::MAX));
        let failure = match response {
            Some(response) if is_expected(response.status) => return true,
            Some(response) => {
                response.str_field("code").map_or(format!("http_{}", response.status), Into::into)
            }
            None => "no_response".to_owned(),
        };
        *stats.failed.entry(failure).or_default() += 1;
        false
    }
}

fn has_units(stock: &SalePageStockJson) -> bool {
    stock.products.iter().any(|product| product.available > 0)
}

fn poll_delay(stock: &SalePageStockJson) -> Duration {
    Duration::from_secs(stock.poll_after_seconds.unwrap_or(2).min(60))
        .mul_f64(1.0 - rand::random::<f64>() / 4.0)
}

fn next_poll(place: &QueuePlaceJson) -> Instant {
    Instant::now() + Duration::from_secs(place.poll_after_seconds.unwrap_or(10).min(60))
}

fn can_follow(place: &QueuePlaceJson, stock: &SalePageStockJson) -> bool {
    stock.queue.as_ref().is_some_and(|queue| {
        (place.ahead.is_some() || queue.state == Some(QueueState::Scheduled.into()))
            && queue.departed.zip(place.poll_at_departed).is_some_and(|(departed, limit)| departed < limit)
    })
}

fn percentiles_ms(latency_us: &Histogram<u64>) -> [(&'static str, f64); 2] {
    [("p50", 0.5), ("p99", 0.99)]
        .map(|(name, quantile)| (name, latency_us.value_at_quantile(quantile) as f64 / 1e3))
}

fn serialize_percentiles<S: serde::Serializer>(
    latency_us: &Histogram<u64>,
    out: S,
) -> Result<S::Ok, S::Error> {
    out.collect_map(percentiles_ms(latency_us))
}

impl BrowserReport {
    pub(crate) fn print_warnings(&self) {
        if self.requests.values().any(|stats| stats.failed.contains_key("rate_limited")) {
            output::print_note(
                "all browsers share this machine's address, which was rate limited; add it to the nodes' `limits.unlimited` \
                 and exempt it in any proxy",
            );
        }
        if self.delayed_connections > 0 {
            output::print_note(format_args!(
                "{} connections were opened over a second late, so the load was lower than that of real browsers; \
                 either this machine or the cluster is saturated",
                self.delayed_connections
            ));
        }
    }
}

impl fmt::Display for BrowserReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "browsers   {} on {} connections, {} gave up",
            self.count, self.connections, self.gave_up
        )?;
        for (kind, RequestStats { count, failed, latency_us }) in &self.requests {
            let [(_, p50), (_, p99)] = percentiles_ms(latency_us);
            write!(f, "  {kind:<9}{count} requests, p50 {p50:.1} ms, p99 {p99:.1} ms")?;
            failed.iter().try_for_each(|(code, count)| write!(f, ", {count} {code}"))?;
            writeln!(f)?;
        }
        Ok(())
    }
}
