//! Measures sign-in by email: the CPU time of a refusal with its token, and how a backlog of bulk mail delays a code.

use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use cluster::{
    ApiRequest, Cluster, NODE_IDS, Product, RawConnection, SERVICE_TOKEN, let_time_pass, raw_request,
};
use futures_util::future::join_all;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::oneshot;

use crate::measure::min_median_max;
use crate::nodes::{
    AMPLE_STOCK, DEFAULT_NODE_COUNT, prepare_cluster, product_id_on_shard, production_settings,
};

const CONNECTION_COUNT: usize = 64;
const CODES_PER_ROUND: u64 = 15;

#[derive(clap::Args)]
pub(crate) struct Options {
    /// Number of buyers who sign in. Each then makes one attempt.
    #[arg(long, default_value_t = 1_000_000, default_value_if("quick", "true", "1000"))]
    buyers: u64,
    /// Number of bulk mails that wait.
    #[arg(long, default_value_t = 100_000, default_value_if("quick", "true", "2000"))]
    backlog: u64,
    /// Number of rounds.
    #[arg(long, default_value_t = 11, default_value_if("quick", "true", "1"))]
    #[arg(value_parser = clap::value_parser!(u64).range(1..=100))]
    rounds: u64,
    /// Use few buyers, as a smoke test.
    #[arg(long)]
    quick: bool,
}

pub(crate) async fn run(options: &Options, binary: &Path) {
    let inbox = Inbox::start().await;
    for (label, rounds) in [
        ("µs of CPU per refusal, token ÷ Buyer-Id", refusal_cpu_micros(options, binary, &inbox).await),
        ("ms until a code arrives, backlog ÷ idle", code_millis(options, binary, &inbox).await),
    ] {
        let [min, ratio, max] = min_median_max(&rounds, |[tested, baseline]| tested / baseline);
        let [tested, baseline] = [0, 1].map(|index| min_median_max(&rounds, |round| round[index])[1]);
        println!("{label}: {tested:.1} ÷ {baseline:.1}, ratio {ratio:.2} ({min:.2} to {max:.2})");
    }
}

async fn refusal_cpu_micros(options: &Options, binary: &Path, inbox: &Inbox) -> Vec<[f64; 2]> {
    let clusters = [start(binary, Some((inbox, "1000000/s"))).await, start(binary, None).await];
    let tokens = RefCell::new(Vec::new());
    for_each_number(&clusters[0], options.buyers, 1_024, async |connection, number| {
        let body = inbox.request_code(connection, number).await;
        let verified = call(connection, &raw_request("POST", "/v1/sign-in/verify", "", &body), 200).await;
        tokens.borrow_mut().push(format!("authorization: Bearer {}", verified["token"].as_str().unwrap()));
    })
    .await;
    let (tokens, count) = (tokens.take(), options.buyers / options.rounds);
    for cluster in &clusters {
        cluster.api.put_product(&Product::new("gone", 0)).await;
    }
    let mut rounds = Vec::new();
    for round in 0..options.rounds {
        let mut micros = [0.0; 2];
        for index in [[0, 1], [1, 0]][usize::from(round % 2 == 1)] {
            let cpu_time = || clusters[index].nodes.iter().map(|node| node.cpu_time()).sum::<Duration>();
            let before = cpu_time();
            for_each_number(&clusters[index], count, CONNECTION_COUNT, async |connection, number| {
                let buyer = round * count + number;
                let header =
                    if index == 0 { &tokens[usize::try_from(buyer).unwrap()] } else { &buyer_header(buyer) };
                call(connection, &reserve("gone", header), 409).await;
            })
            .await;
            micros[index] = (cpu_time() - before).as_secs_f64() * 1e6 / count as f64;
        }
        rounds.push(micros);
    }
    rounds
}

async fn code_millis(options: &Options, binary: &Path, inbox: &Inbox) -> Vec<[f64; 2]> {
    let clusters = [start(binary, Some((inbox, "100/s"))).await, start(binary, Some((inbox, "100/s"))).await];
    // The backlog is of expired holds on shard 0, whose leader also sends the codes.
    let product =
        Product::new(product_id_on_shard("shoe", 0, DEFAULT_NODE_COUNT), AMPLE_STOCK).with_hold_seconds(1);
    clusters[0].api.put_product(&product).await;
    for_each_number(&clusters[0], options.backlog, CONNECTION_COUNT, async |connection, number| {
        let headers = format!("authorization: Bearer {SERVICE_TOKEN}\r\n{}", buyer_header(number));
        call(connection, &reserve(&product.id, &headers), 201).await;
    })
    .await;
    let_time_pass(Duration::from_secs(3)).await;
    let mut rounds = Vec::new();
    for round in 0..options.rounds {
        let mut millis = [0.0; 2];
        for index in [[0, 1], [1, 0]][usize::from(round % 2 == 1)] {
            let mut connection = RawConnection::new(clusters[index].ports.http_address(1));
            connection.connect().await.unwrap();
            let mut times = Vec::new();
            for number in round * CODES_PER_ROUND..(round + 1) * CODES_PER_ROUND {
                // Stays below the rate, and out of step with the mailer's polls.
                let_time_pass(Duration::from_millis(rand::random_range(50..100))).await;
                let started_at = Instant::now();
                inbox.request_code(&mut connection, options.backlog + number).await;
                times.push(started_at.elapsed());
            }
            millis[index] = min_median_max(&times, |time| time.as_secs_f64() * 1e3)[1];
        }
        rounds.push(millis);
    }
    let status = clusters[0].api.call(1, &ApiRequest::get("/v1/sinks").with_admin_token()).await.body;
    let bulk = status["sinks"].as_array().unwrap().iter().find(|sink| sink["name"] == "mail-bulk").unwrap();
    assert!(bulk["lag_events"].as_u64() > Some(options.backlog / 2), "the backlog is gone: {bulk}");
    rounds
}

/// Starts a cluster with sign-in by email at this rate of mail, or else with open buyers.
async fn start(binary: &Path, mail: Option<(&Inbox, &str)>) -> Cluster {
    let mut cluster = prepare_cluster(binary, production_settings());
    cluster.set_env("FLASHSALE__LIMITS__THREADS", "1");
    if let Some((inbox, rate)) = mail {
        for (key, value) in [
            ("AUTH__BUYERS", "jwt"),
            ("AUTH__EMAIL__ENABLED", "true"),
            ("AUTH__EMAIL__PER_IP", "off"),
            ("AUTH__EMAIL__PENDING", "1000000"),
            ("SHOP__URL", "https://shop.example"),
            ("MAIL__URL", &format!("smtp://{}", inbox.address)),
            ("MAIL__FROM", "shop@example.org"),
            ("MAIL__RATE", rate),
            ("MAIL__CONNECTIONS", "32"),
        ] {
            cluster.set_env(&format!("FLASHSALE__{key}"), value);
        }
    }
    cluster.start_all().await;
    cluster
}

fn address(buyer: u64) -> String {
    format!("buyer-{buyer:010}@example.org")
}

fn buyer_header(buyer: u64) -> String {
    format!("buyer-id: email:{}", address(buyer))
}

fn reserve(product: &str, headers: &str) -> String {
    let headers = format!("{headers}\r\nidempotency-key: 1\r\n");
    raw_request("POST", &format!("/v1/products/{product}/reservations"), &headers, r#"{"quantity":1}"#)
}

/// Repeats a request while the cluster is busy. Returns the body, unless it is a refusal.
async fn call(connection: &mut RawConnection, request: &str, expected: u16) -> Value {
    for _ in 0..1_000 {
        match connection.send(request.as_bytes()).await.unwrap() {
            409 if expected == 409 => return Value::Null,
            status if status == expected => return connection.body().parse().unwrap(),
            503 => let_time_pass(Duration::from_millis(20)).await,
            _ => break,
        }
    }
    panic!("{request}: {}", connection.body());
}

async fn for_each_number(
    cluster: &Cluster,
    count: u64,
    clients: usize,
    send: impl AsyncFn(&mut RawConnection, u64),
) {
    let next = Cell::new(0);
    let client = async |node| {
        let mut connection = RawConnection::new(cluster.ports.http_address(node));
        connection.connect().await.unwrap();
        while next.get() < count {
            send(&mut connection, next.replace(next.get() + 1)).await;
        }
    };
    join_all(NODE_IDS.into_iter().cycle().take(clients).map(&client)).await;
}

/// An SMTP server that does as little as it can, because it shares the machine with the nodes.
#[derive(Clone)]
struct Inbox {
    address: SocketAddr,
    waiting: Arc<Mutex<HashMap<String, oneshot::Sender<String>>>>,
}

impl Inbox {
    async fn start() -> Inbox {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let inbox = Inbox { address: listener.local_addr().unwrap(), waiting: Arc::default() };
        let server = inbox.clone();
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(server.clone().serve(stream));
            }
        });
        inbox
    }

    /// Starts a sign-in and waits for its mail. Returns the body that verifies it.
    async fn request_code(&self, connection: &mut RawConnection, buyer: u64) -> String {
        let (sender, code) = oneshot::channel();
        self.waiting.lock().unwrap().insert(address(buyer), sender);
        let body = json!({ "email": address(buyer) }).to_string();
        let started = call(connection, &raw_request("POST", "/v1/sign-in", "", &body), 202).await;
        json!({ "sign_in_id": started["sign_in_id"], "code": code.await.unwrap() }).to_string()
    }

    async fn serve(self, stream: TcpStream) -> std::io::Result<()> {
        let mut stream = BufReader::new(stream);
        let (mut line, mut to, mut code, mut is_in_data) =
            (String::new(), String::new(), String::new(), false);
        stream.write_all(b"220 ready\r\n").await?;
        while stream.read_line(&mut line).await? > 0 {
            if let Some(rest) = line.strip_prefix("RCPT TO:<") {
                rest.trim_end_matches(['>', '\r', '\n']).clone_into(&mut to);
            } else if let Some(subject) = line.strip_prefix("Subject: ") {
                subject[..8].clone_into(&mut code);
            }
            if line == "DATA\r\n" {
                is_in_data = true;
                stream.write_all(b"354 go on\r\n").await?;
            } else if !is_in_data || line == ".\r\n" {
                if std::mem::take(&mut is_in_data) {
                    let sender = self.waiting.lock().unwrap().remove(&to);
                    drop(sender.map(|sender| sender.send(code.clone())));
                }
                stream.write_all(b"250 ok\r\n").await?;
            }
            line.clear();
        }
        Ok(())
    }
}
