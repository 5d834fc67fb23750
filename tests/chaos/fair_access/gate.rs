//! Tests a gate whose leader is killed repeatedly, and one that loses its quorum.

use std::cell::{Cell, RefCell};
use std::time::{Duration, Instant, SystemTime};

use cluster::invariants::check_cluster_state;
use cluster::{
    Api, ApiRequest, BackgroundTask, Cluster, ClusterSettings, GateVisitor, NODE_IDS, RawConnection, TestRng,
    if_short_run_else, let_time_pass, time_limit, wait_until,
};
use futures_util::future::join_all;
use reqwest::Method;
use serde_json::{Value, json};

use super::{POLL_INTERVAL, TIMEOUT, kill_leader};

const VISITOR_COUNT: usize = 20_000;
const SLOT_COUNT: u64 = 50;
/// The documented time for which a freed pass can still work.
const REVOCATION_DELAY_MAX: Duration = Duration::from_secs(2);
const VISIT_DURATION: Duration = Duration::from_secs(20);
const PLACE: &str = "/_flashsale/place";

#[tokio::test]
#[ignore = "run by .ci/slow-tests"]
async fn crowd_keeps_its_places_through_leader_kills() {
    let mut cluster = start_cluster().await;
    let api = &cluster.api.clone();
    let mut proxies = Vec::from_iter((0..2 * SLOT_COUNT).map(|stream| Proxy::new(&cluster, stream)));
    // `None` while a node is down.
    let stable_since = &Cell::new(Some(Instant::now()));
    let is_done = Cell::new(false);
    // Only those at the front poll.
    let set_paused = |paused: bool| {
        put(api, json!({ "max_active": SLOT_COUNT, "paused": paused, "keep_place_seconds": null }))
    };
    set_paused(true).await;

    let crowd = async {
        let share = VISITOR_COUNT / proxies.len();
        let mut line = join_all(proxies.iter_mut().map(|proxy| proxy.join_visitors(share))).await.concat();
        line.sort_by_key(|&(position, _)| position);
        assert!(
            line.iter().zip(0..).all(|((position, _), index)| *position == index),
            "a place was given twice"
        );

        set_paused(false).await;
        let line = RefCell::new(line.into_iter());
        let next = || line.borrow_mut().next();
        join_all(proxies.iter_mut().map(async |proxy| {
            for (position, visitor) in std::iter::from_fn(next).take(if_short_run_else(3, 20)) {
                proxy.wait_and_shop(position, visitor, api, stable_since).await;
            }
        }))
        .await;

        set_paused(true).await;
        let admitted = count(api, "admitted_total").await;
        join_all(proxies.iter_mut().map(async |proxy| {
            for (position, mut visitor) in std::iter::from_fn(next) {
                let expected = json!(position.checked_sub(admitted));
                // A replica can lag, but only towards more visitors in front.
                loop {
                    let place = proxy.place(&mut visitor).await;
                    assert!(
                        place["status"] != "none" && place["ahead"].as_u64() >= expected.as_u64(),
                        "{position}: {place}"
                    );
                    if place["ahead"] == expected {
                        break;
                    }
                    proxy.pause().await;
                }
                assert_eq!(proxy.reaches_site(&mut visitor, "/").await, position < admitted);
            }
        }))
        .await;
        is_done.set(true);
    };
    let killer = async {
        let mut rng = TestRng::new(cluster.seed, u64::MAX);
        let mut kill_count = 0;
        while !is_done.get() {
            let_time_pass(Duration::from_millis(1_000 + rng.next_below(5_000))).await;
            stable_since.set(None);
            kill_leader(&mut cluster, "site", SystemTime::now(), &mut rng).await;
            stable_since.set(Some(Instant::now()));
            kill_count += 1;
        }
        eprintln!("{kill_count} kills");
    };
    let auditor = async {
        while !is_done.get() {
            assert!(count(api, "active").await <= SLOT_COUNT);
            let_time_pass(Duration::from_millis(20)).await;
        }
    };
    tokio::join!(Box::pin(crowd), Box::pin(killer), Box::pin(auditor));
    check_cluster_state(&cluster, &[]).await;
}

#[tokio::test]
#[ignore = "run by .ci/slow-tests"]
async fn active_pass_outlasts_its_idle_time_and_an_outage() {
    let mut cluster = start_cluster().await;
    let api = &cluster.api.clone();
    put(api, json!({ "max_active": 2, "idle_seconds": 10, "fail_open": true })).await;
    let address = cluster.ports.http_address(1);
    let connection = &mut RawConnection::new(address);
    let mut active = GateVisitor::default();
    for visitor in [&mut active, &mut GateVisitor::default()] {
        assert!(visitor.enter(connection).await.expect("node 1 runs"));
    }
    let browsing = async {
        while active.send(connection, "GET", "/").await.expect("node 1 runs") == 204 {
            let_time_pass(POLL_INTERVAL).await;
        }
    };
    let faults = async {
        wait_until("the idle pass ends", TIMEOUT, || async { count(api, "active").await == 1 }).await;
        put(api, json!({ "max_active": 1, "idle_seconds": 10, "fail_open": true })).await;
        cluster.kill(&[2, 3]);
        wait_until("a newcomer passes", TIMEOUT, || async {
            GateVisitor::default().enter(&mut RawConnection::new(address)).await.expect("node 1 runs")
        })
        .await;
        cluster.start_and_wait(&[2, 3]).await;
        wait_until("the pass is counted", TIMEOUT, || async { count(api, "failed_open_total").await == 1 })
            .await;
        assert_eq!([count(api, "active").await, count(api, "admitted_total").await], [1, 2]);
    };
    tokio::select! {
        () = browsing => panic!("the active visitor lost their pass"),
        () = Box::pin(faults) => {}
    }
}

/// Runs two gates side by side. At one, seven in ten visitors leave the line.
#[tokio::test]
#[ignore = "run by .ci/slow-tests"]
async fn site_stays_full_while_visitors_leave_and_leaders_die() {
    const PLACE_COUNT: u64 = 200;
    let mut cluster = start_cluster().await;
    let api = &cluster.api.clone();
    let mut crowds = Vec::new();
    for name in ["full", "site"] {
        put_named(api, name, json!({ "max_active": 10, "paused": true })).await;
        crowds.push((name, Vec::from_iter((0..PLACE_COUNT).map(|stream| Proxy::new(&cluster, stream)))));
    }
    let visits = crowds.iter_mut().flat_map(|(name, proxies)| {
        let name = *name;
        proxies.iter_mut().zip(0..).map(move |(proxy, index)| {
            let stays = name == "full" || index % 10 >= 7;
            proxy.visit(name, stays.then_some(VISIT_DURATION))
        })
    });

    let statuses = async || {
        let gates = api.call(1, &ApiRequest::get("/v1/gates").with_admin_token()).await.body;
        [0, 1].map(|index| gates["data"][index]["status"].clone())
    };
    let sale = async {
        wait_until("some have left", TIMEOUT, async || statuses().await[1]["absent"].as_u64() >= Some(30))
            .await;
        for name in ["full", "site"] {
            put_named(api, name, json!({ "max_active": 10 })).await;
        }

        let mut rng = TestRng::new(cluster.seed, u64::MAX);
        for (name, entered) in [("site", 10), ("full", 20), ("site", 30), ("full", 40)] {
            wait_until("the line moves", TIMEOUT, async || {
                let [full, _] = statuses().await;
                assert_eq!(full["absent"], 0, "{full}");
                full["entered_total"].as_u64() >= Some(entered)
            })
            .await;
            kill_leader(&mut cluster, name, SystemTime::now(), &mut rng).await;
        }

        // Visits end in waves, so compare in the middle of one.
        let_time_pass(VISIT_DURATION / 2).await;
        statuses().await.map(|status| status["entered_total"].as_u64().expect("a count"))
    };

    let [full, thinned] = tokio::select! {
        _ = join_all(visits) => panic!("the lines emptied"),
        counts = Box::pin(sale) => counts,
    };
    eprintln!("{thinned} entered while 70% left, and {full} while nobody did");
    assert!(10 * thinned >= 9 * full);
}

/// Keeps a line moving through a gate. The task fails unless each visitor gets exactly one turn, and returns their number.
pub(crate) async fn start_moving_line(cluster: &Cluster) -> BackgroundTask<u64> {
    let api = cluster.api.clone();
    let mut proxies = Vec::from_iter((0..20).map(|stream| Proxy::new(cluster, stream)));
    put_named(&api, "moving", json!({ "max_active": 10, "admit_per_minute": 120 })).await;

    BackgroundTask::spawn(|stop| async move {
        let stop = &stop;
        let visits = proxies.iter_mut().map(|proxy| async move {
            let mut count = 0;
            while !stop.is_set() {
                proxy.visit("moving", Some(POLL_INTERVAL)).await;
                count += 1;
            }
            count
        });
        let count: u64 = join_all(visits).await.iter().sum();

        let gate = api.call(1, &ApiRequest::get("/v1/gates/moving").with_admin_token()).await.body;
        assert_eq!(gate["status"]["admitted_total"], count, "{gate}");
        count
    })
}

async fn start_cluster() -> Cluster {
    let mut cluster = Cluster::prepare(ClusterSettings::with_exclusive_machine_use());
    accept_every_captcha(&mut cluster);
    cluster.start_all().await;
    cluster
}

/// Configures a CAPTCHA that accepts everyone, because a crowd's proofs of work would take many minutes.
pub(crate) fn accept_every_captcha(cluster: &mut Cluster) {
    let socket = tokio::net::TcpSocket::new_v4().expect("a socket");
    socket.bind(([127, 0, 0, 1], 0).into()).expect("a free port");
    let listener = socket.listen(1_024).expect("it is bound");
    let url = format!("http://{}", listener.local_addr().expect("it is bound"));
    let verifier = axum::Router::new().fallback(async |_form: String| axum::Json(json!({ "success": true })));
    tokio::spawn(axum::serve(listener, verifier).into_future());

    for (key, value) in [("URL", &*url), ("SITE_KEY", "key"), ("SECRET", "secret-of-a-captcha-service")] {
        cluster.set_env(&format!("FLASHSALE__LIMITS__VERIFIER__{key}"), value);
    }
}

async fn put(api: &Api, settings: Value) {
    put_named(api, "site", settings).await;
}

async fn put_named(api: &Api, name: &str, mut settings: Value) {
    settings["origins"] = json!(["https://shop.example"]);
    settings["exit"] = json!(["/thanks"]);
    let response = api
        .call(1, &ApiRequest::new(Method::PUT, format!("/v1/gates/{name}")).with_admin_token().body(settings))
        .await;
    assert!(response.is_success(), "{response:?}");
}

/// Reads the committed state. The list, unlike a single gate, leaves the node's copy as it is.
async fn count(api: &Api, name: &str) -> u64 {
    let response = api.call(1, &ApiRequest::get("/v1/gates").with_admin_token()).await;
    response.body["data"][0]["status"][name].as_u64().expect("a count")
}

/// Sends each request to a random node, until one answers.
struct Proxy {
    connections: [RawConnection; 3],
    rng: TestRng,
    deadline: Instant,
}

impl Proxy {
    fn new(cluster: &Cluster, stream: u64) -> Proxy {
        Proxy {
            connections: NODE_IDS.map(|node| RawConnection::new(cluster.ports.http_address(node))),
            rng: TestRng::new(cluster.seed, stream),
            deadline: Instant::now() + 15 * TIMEOUT,
        }
    }

    async fn pause(&self) {
        assert!(Instant::now() < self.deadline, "the gate makes no progress");
        let_time_pass(POLL_INTERVAL).await;
    }

    async fn send(&mut self, visitor: &mut GateVisitor, method: &str, uri: &str) -> (u16, Value) {
        loop {
            let connection = &mut self.connections[self.rng.pick(&[0, 1, 2])];
            match visitor.send(connection, method, uri).await {
                Err(_) | Ok(429 | 503 | 504) => self.pause().await,
                Ok(status @ (200 | 204 | 302)) => {
                    return (status, connection.body().parse().unwrap_or_default());
                }
                Ok(status) => panic!("{method} {uri}: {status} {}", connection.body()),
            }
        }
    }

    async fn place(&mut self, visitor: &mut GateVisitor) -> Value {
        self.send(visitor, "GET", PLACE).await.1
    }

    async fn reaches_site(&mut self, visitor: &mut GateVisitor, uri: &str) -> bool {
        self.send(visitor, "GET", uri).await.0 == 204
    }

    async fn join_visitors(&mut self, count: usize) -> Vec<(u64, GateVisitor)> {
        let mut joined = Vec::new();
        for mut visitor in vec![GateVisitor::default(); count] {
            self.send(&mut visitor, "GET", "/_flashsale/wait").await;
            let (_, place) = self.send(&mut visitor, "POST", PLACE).await;
            joined.push((place["ahead"].as_u64().expect("the gate is paused"), visitor));
        }
        joined
    }

    /// Joins, polls as advised and shops for `duration`. Without one, the visitor leaves the line.
    async fn visit(&mut self, gate: &str, duration: Option<Duration>) {
        let visitor = &mut GateVisitor::new(gate, "");
        self.send(visitor, "GET", "/_flashsale/wait").await;
        let (_, mut place) = self.send(visitor, "POST", PLACE).await;
        let Some(duration) = duration else { return };

        while place["status"] == "waiting" {
            let_time_pass(Duration::from_secs(place["poll_after_seconds"].as_u64().expect("seconds"))).await;
            place = self.place(visitor).await;
        }
        assert!(self.reaches_site(visitor, "/").await, "{place}");

        let_time_pass(duration).await;
        while self.reaches_site(visitor, "/thanks").await {
            self.pause().await;
        }
    }

    async fn wait_and_shop(
        &mut self,
        position: u64,
        mut visitor: GateVisitor,
        api: &Api,
        stable_since: &Cell<Option<Instant>>,
    ) {
        let visitor = &mut visitor;
        while self.place(visitor).await["status"] == "waiting" {
            assert!(!self.reaches_site(visitor, "/").await, "{position} passed while waiting");
            self.pause().await;
        }
        assert!(self.reaches_site(visitor, "/").await, "{position} lost their place");
        assert!(position < count(api, "admitted_total").await, "{position} passed before their turn");
        // A killed node can lose an exit, so the visitor reloads the page.
        while self.place(visitor).await["status"] != "none" {
            self.reaches_site(visitor, "/thanks").await;
            self.pause().await;
        }
        let freed_at = Instant::now();
        for node in 0..NODE_IDS.len() {
            loop {
                let delay = stable_since.get().map(|time| time.max(freed_at).elapsed());
                match visitor.send(&mut self.connections[node], "GET", "/").await {
                    Ok(302) => break,
                    Ok(204) => assert!(
                        delay <= Some(time_limit(REVOCATION_DELAY_MAX)),
                        "a freed pass worked after {delay:?}"
                    ),
                    _ => {}
                }
                self.pause().await;
            }
        }
    }
}
