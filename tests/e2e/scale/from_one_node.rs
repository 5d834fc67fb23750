//! Follows "From one node to three" in `docs/operate/scaling.md` during a sale. The settings and commands come from the
//! page. Only the addresses and paths are replaced, and the test stands in for systemd and Caddy.

use std::fs;
use std::net::{SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use cluster::{
    ADMIN_TOKEN, ApiRequest, BackgroundTask, CliOutput, Cluster, ClusterClient, ClusterSettings, NODE_IDS,
    Product, ReservationRequest, RunningCommand, SERVICE_TOKEN, flashsale_binary, let_time_pass, wait_until,
    wait_until_some,
};
use toml::{Table, Value};

const PAGE: &str = include_str!("../../../docs/operate/scaling.md");
const FIRST_GUIDE: &str = include_str!("../../../docs/sell/start.md");
const TIMEOUT: Duration = Duration::from_secs(60);
/// The harness calls the operator routes, so the `admin` listener gets a node's usual port.
const BUYER_PORT_OFFSET: u64 = 6;

/// Three servers, and the operator's computer as number 0. Each has its own directory.
struct Servers {
    cluster: Cluster,
    /// The content of `tokens.env`, and settings that only make the test faster.
    env: Vec<(String, String)>,
}

impl Servers {
    fn dir(&self, server: u64) -> PathBuf {
        self.cluster.file_path(&format!("server-{server}"))
    }

    fn buyer_address(&self, node: u64) -> SocketAddr {
        self.cluster.ports.http_address(node + BUYER_PORT_OFFSET)
    }

    /// Returns the code blocks of the recipe's step `number`.
    fn blocks(&self, number: usize) -> Vec<String> {
        let recipe = PAGE.split("\n### ").find(|section| section.starts_with("From one node to three"));
        let (_, step) =
            recipe.and_then(|recipe| recipe.split_once(&format!("\n{number}. "))).expect("the step exists");
        let mut step = step.split(&format!("\n{}. ", number + 1)).next().expect("a first part").to_owned();

        let ports = self.cluster.ports;
        let hosts = NODE_IDS.map(|node| (format!("10.0.0.{node}"), node));
        for (host, node) in [("127.0.0.1".to_owned(), 1)].into_iter().chain(hosts) {
            let listeners = [
                (7080, ports.http_address(node)),
                (8080, self.buyer_address(node)),
                (9080, ports.peer_address(node)),
            ];
            for (port, address) in listeners {
                step = step.replace(&format!("{host}:{port}"), &address.to_string());
            }
        }
        let step = step.replace("/mnt/", &self.cluster.file_path("mnt/").to_string_lossy());

        let blocks = step.split("```").skip(1).step_by(2);
        blocks.map(|block| block.split_once('\n').expect("a language").1.trim().to_owned()).collect()
    }

    async fn flashsale(&self, server: u64, line: &str) -> CliOutput {
        // A node listens before it answers its peers, and a refused join has no effect.
        let output = wait_until_some("the new nodes answer their peers", TIMEOUT, async || {
            let mut command = self.cluster.command(flashsale_binary(), &[]);
            command
                .current_dir(self.dir(server))
                .envs(self.env.clone())
                .args(line.split_whitespace().skip(1));

            let output = RunningCommand::spawn(&mut command).wait().await;
            let is_too_early =
                output.stderr.contains("cannot join") && output.stderr.contains("is unreachable");
            (!is_too_early).then_some(output)
        })
        .await;
        assert_eq!(output.status, 0, "`{line}` on server {server}: {output:?}");
        output
    }

    async fn start(&mut self, node: u64) {
        let config = self.dir(node).join("cluster.toml");
        self.cluster.node(node).add_env(self.env.clone());
        self.cluster.start_node_with_config(node, &config);

        let address = self.buyer_address(node);
        wait_until("the node listens", TIMEOUT, async || {
            tokio::net::TcpStream::connect(address).await.is_ok()
        })
        .await;
    }

    /// Runs a block of commands, and returns their output.
    async fn run(&mut self, server: u64, block: &str) -> String {
        let mut stdout = String::new();
        for line in block.lines().map(str::trim) {
            if line.starts_with("flashsale ") {
                stdout += &self.flashsale(server, line).await.stdout;
            } else if line == format!("systemctl restart flashsale@{server}") {
                self.cluster.node(server).signal(rustix::process::Signal::TERM);
                self.cluster.node(server).wait_for_exit().await;
                self.start(server).await;
            } else {
                assert_eq!(line, format!("systemctl enable --now flashsale@{server}"));
                self.start(server).await;
            }
        }
        stdout
    }

    fn copy(&self, from: u64, to: u64, files: &[&str]) {
        fs::create_dir_all(self.dir(to).join("tls")).expect("directory is created");
        for file in files {
            fs::copy(self.dir(from).join(file), self.dir(to).join(file)).expect("file is copied");
        }
    }

    async fn wait_for_backup_by_any(&self, nodes: &[u64]) {
        let has_backed_up = async || {
            let mut count = 0;
            for &node in nodes {
                count += self.cluster.api.metric_sum(node, "flashsale_backups_total", "").await.unwrap_or(0);
            }
            count > 0
        };
        wait_until("a backup is taken", TIMEOUT, &has_backed_up).await;
    }
}

/// Runs `init` as the first guide does, and starts its node.
async fn open_shop(mail_server: SocketAddr) -> Servers {
    let settings =
        ClusterSettings { storage_node_count: 1, spare_nodes: &[2, 3], ..ClusterSettings::default() };
    let mut servers = Servers { cluster: Cluster::prepare(settings), env: Vec::new() };
    fs::create_dir(servers.dir(1)).expect("directory is created");

    let init =
        FIRST_GUIDE.lines().find(|line| line.starts_with("flashsale init")).expect("the guide runs init");
    let line = format!(
        "{init} --domain shop.example --name Shop --from shop@example.org --smtp-url smtp://{mail_server} --data data \
         --backup backups --http-port {} --admin-port {}",
        servers.buyer_address(1).port(),
        servers.cluster.ports.http_address(1).port()
    );
    servers.flashsale(1, &line).await;

    let secrets = fs::read_to_string(servers.dir(1).join("tokens.env")).expect("file is readable");
    let secrets = secrets.lines().filter_map(|line| line.strip_suffix('\'')?.split_once("='"));
    let overrides = [
        ("FLASHSALE_ADMIN_TOKEN", ADMIN_TOKEN),
        ("FLASHSALE_TOKEN", ADMIN_TOKEN),
        ("FLASHSALE_SERVICE_TOKEN", SERVICE_TOKEN),
        ("FLASHSALE__STORAGE__SEGMENT_BYTES", "4MiB"),
        ("FLASHSALE__BACKUP__INTERVAL", "1s"),
    ];
    servers.env = secrets.chain(overrides).map(|(name, value)| (name.to_owned(), value.to_owned())).collect();

    servers.start(1).await;
    servers.cluster.wait_until_ready().await;
    servers
}

/// Sets the keys of `changes` in each section, and replaces the list of nodes.
fn edit_config(path: &Path, changes: &str) {
    let mut config: Table = fs::read_to_string(path).expect("file is readable").parse().expect("TOML");
    for (name, value) in changes.parse::<Table>().expect("TOML") {
        match (config.get_mut(&name), value) {
            (Some(Value::Table(section)), Value::Table(keys)) => section.extend(keys),
            (_, value) => drop(config.insert(name, value)),
        }
    }
    fs::write(path, config.to_string()).expect("file is written");
}

/// Places holds through `upstreams`, in plain HTTP as Caddy does, and counts them. Every buyer must get one.
fn start_buyers(upstreams: Vec<SocketAddr>, granted: &Arc<AtomicU64>) -> BackgroundTask<()> {
    let client = ClusterClient::new((1..).zip(upstreams).collect());
    let granted = Arc::clone(granted);

    BackgroundTask::spawn(|stop| async move {
        for node in client.members().into_iter().cycle().take_while(|_| !stop.is_set()) {
            let request = ReservationRequest::new("shoe", uuid::Uuid::new_v4().to_string(), "key");
            let request = request.to_api_request().with_service_token();
            let mut result = client.send_with_retry(node, &request, TIMEOUT).await;

            // The harness retries much faster than a real client, which can use up the buyer's attempts during a restart.
            while result.response.as_ref().is_some_and(|response| response.status == 429) {
                let_time_pass(Duration::from_secs(1)).await;
                result = client.send_with_retry(node, &request, TIMEOUT).await;
            }
            assert!(result.response.as_ref().is_some_and(|response| response.is_success()), "{result:?}");

            granted.fetch_add(1, Relaxed);
            let_time_pass(Duration::from_millis(20)).await;
        }
    })
}

async fn wait_for_more_holds(granted: &AtomicU64) {
    let count = granted.load(Relaxed) + 10;
    wait_until("buyers get holds", TIMEOUT, async || granted.load(Relaxed) >= count).await;
}

#[tokio::test]
async fn recipe_takes_the_shop_of_init_to_three_nodes_during_a_sale() {
    let mail_server = TcpListener::bind("127.0.0.1:0").expect("a port");
    let mut servers = open_shop(mail_server.local_addr().expect("an address")).await;
    assert_eq!(servers.cluster.api.leaders(1).await.len(), 12);
    servers.cluster.api.put_product(&Product::new("shoe", 100_000).with_hold_seconds(3_600)).await;
    let granted = Arc::new(AtomicU64::new(0));
    let buyers = start_buyers(vec![servers.buyer_address(1)], &granted);
    wait_for_more_holds(&granted).await;

    fs::create_dir_all(servers.cluster.file_path("mnt/backups/flashsale")).expect("directory is created");
    servers.copy(1, 0, &["cluster.toml"]);
    edit_config(&servers.dir(0).join("cluster.toml"), &servers.blocks(2)[0]);
    servers.run(0, &servers.blocks(3)[0]).await;
    for node in NODE_IDS {
        let [certificate, key] = ["crt", "key"].map(|kind| format!("tls/node-{node}.{kind}"));
        servers.copy(0, node, &["cluster.toml", "tls/ca.crt", &certificate, &key]);
    }

    servers.run(1, &servers.blocks(4)[0]).await;
    wait_for_more_holds(&granted).await;
    servers.wait_for_backup_by_any(&[1]).await;
    for node in [2, 3] {
        let output = servers.run(node, &servers.blocks(5)[0].replace('2', &node.to_string())).await;
        assert!(output.contains("bytes  complete"), "{output}");
    }
    servers.run(1, &servers.blocks(6)[0]).await;
    wait_for_more_holds(&granted).await;

    let caddyfile = fs::read_to_string(servers.dir(1).join("Caddyfile")).expect("file is readable");
    assert!(caddyfile.contains(&format!("reverse_proxy {} {{", servers.buyer_address(1))), "{caddyfile}");
    let upstreams = Vec::from_iter(servers.blocks(7)[0].split(' ').filter_map(|word| word.parse().ok()));
    assert_eq!(upstreams, NODE_IDS.map(|node| servers.buyer_address(node)));
    buyers.stop().await;
    let buyers = start_buyers(upstreams, &granted);
    let urls = servers.blocks(8)[0].replace('\'', "");
    servers.env.extend(urls.split_once('=').map(|(name, value)| (name.to_owned(), value.to_owned())));

    // Sales and backups go on without the first node, and it can return.
    servers.cluster.kill(&[1]);
    wait_for_more_holds(&granted).await;
    servers.wait_for_backup_by_any(&[2, 3]).await;
    servers.flashsale(2, "flashsale product show shoe").await;
    servers.start(1).await;
    servers.cluster.wait_until_ready().await;
    buyers.stop().await;

    let client = ClusterClient::new(NODE_IDS.map(|node| (node, servers.buyer_address(node))).into());
    let read = ApiRequest::get("/v1/products/shoe/stock?consistent=true").with_service_token();
    for node in NODE_IDS {
        let stock = client.send_with_retry(node, &read, TIMEOUT).await.response.expect("a response");
        assert_eq!(stock.body["held"], granted.load(Relaxed), "{stock:?}");
    }
    servers.flashsale(1, "flashsale audit").await;
    servers.flashsale(3, "flashsale backup verify --config cluster.toml").await;
}
