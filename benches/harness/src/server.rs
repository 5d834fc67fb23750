//! Runs the servers under test as child processes, and calls their admin API.

use std::ffi::OsStr;
use std::io::{BufRead, BufReader};
use std::net::{SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use engine::ProductId;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::json;
use tempfile::TempDir;

use super::cpu_time;

/// More stock than a run can reserve, but within the per-product maximum.
const UNITS: u32 = 999_000_000;
/// Maximum number of threads that create products.
const CREATE_THREADS: usize = 16;

/// A running server, stopped on drop.
pub struct Server {
    pub addresses: Vec<SocketAddr>,
    pub pids: Vec<i32>,
    dir: TempDir,
    child: Child,
    /// The server's database, if any. Stopped after the server.
    _database: Option<Database>,
}

/// A database process and its data directory. Stopped on drop.
pub struct Database {
    pub child: Child,
    pub dir: TempDir,
}

/// Returns the flashsale binary to measure: `FLASHSALE_BIN` if set, otherwise `default`.
pub fn binary_under_test(default: &str) -> PathBuf {
    PathBuf::from(std::env::var_os("FLASHSALE_BIN").unwrap_or_else(|| default.into()))
}

/// Returns a product id that contains `number` and hashes to `shard`.
pub fn product_id_on_shard(shard: u16, shards: u16, number: usize) -> String {
    let mut ids = (0_u32..).map(|suffix| format!("product-{number}-{suffix}"));
    let is_on_shard = |id: &String| ProductId::new(id).unwrap().shard(shards).0 == shard;
    ids.find(is_on_shard).unwrap()
}

pub fn http_client() -> reqwest::blocking::Client {
    // Fails only if it is already installed.
    drop(rustls::crypto::ring::default_provider().install_default());
    reqwest::blocking::Client::builder().tls_certs_only([]).no_proxy().build().unwrap()
}

impl Server {
    /// Starts a three-node cluster with `flashsale up`, passing `settings` as environment variables.
    pub fn cluster(binary: &Path, settings: &[(&str, &str)]) -> Server {
        let dir = tempfile::tempdir().unwrap();
        let mut command = Command::new(binary);
        command
            .args(["up", "--http-port", &free_port().to_string(), "--data"])
            .arg(dir.path().join("cluster"));
        command.envs(settings.iter().copied());
        if settings.iter().any(|(name, _)| name.starts_with("FLASHSALE__LIMITS__")) {
            // Without this flag, `up` does not limit local clients.
            command.arg("--limits");
        }
        Server::start(command, dir, None)
    }

    /// Starts the benchmark executable itself as a server, with `arguments`.
    pub fn spawn_self(arguments: &[&OsStr], database: Option<Database>) -> Server {
        let mut command = Command::new(std::env::current_exe().unwrap());
        command.args(arguments);
        Server::start(command, tempfile::tempdir().unwrap(), database)
    }

    /// Spawns `command` and reads addresses and process ids from its stdout until it prints `ready`.
    fn start(mut command: Command, dir: TempDir, database: Option<Database>) -> Server {
        let mut child = command.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
        let lines = BufReader::new(child.stdout.take().unwrap()).lines().map(Result::unwrap);
        let (mut addresses, mut pids) = (Vec::new(), Vec::new());
        let mut is_ready = false;
        for line in lines {
            let mut words = line.split_whitespace().skip_while(|word| !word.starts_with("http://"));
            if let (Some(url), Some("pid"), Some(pid)) = (words.next(), words.next(), words.next()) {
                addresses.push(url.trim_start_matches("http://").parse().unwrap());
                pids.push(pid.parse().unwrap());
            }
            is_ready = line == "ready";
            if is_ready {
                break;
            }
        }
        assert!(is_ready, "{command:?} did not start");
        // All database processes exist once the server is ready.
        pids.extend(database.iter().flat_map(Database::pids));
        Server { addresses, pids, dir, child, _database: database }
    }

    /// Returns the nodes' peer addresses. `up` sets each peer port to the HTTP port plus 1000.
    pub(crate) fn peer_addresses(&self) -> impl Iterator<Item = String> {
        self.addresses.iter().map(|address| SocketAddr::new(address.ip(), address.port() + 1_000).to_string())
    }

    /// Returns the total CPU time of the server's processes, in nanoseconds.
    pub fn cpu_nanos(&self) -> u64 {
        self.pids.iter().map(|&pid| cpu_time::total(pid)).sum()
    }

    pub fn admin_token(&self) -> String {
        let token = std::fs::read_to_string(self.dir.path().join("cluster/admin.token")).unwrap();
        token.trim().to_owned()
    }

    /// Returns a command that runs `binary` with `arguments` against this cluster, as its admin.
    pub fn admin_command(&self, binary: &Path, arguments: &[&str]) -> Command {
        let mut command = Command::new(binary);
        command.args(arguments).args(["--url", &format!("http://{}", self.addresses[0])]);
        command.env("FLASHSALE_TOKEN", self.admin_token());
        command
    }

    /// Adds more stock to the sample product than a run can reserve.
    pub fn add_stock(&self, binary: &Path) {
        let arguments = ["product", "adjust", "sample", "--reason", "a bench", "--delta", &UNITS.to_string()];
        let status = self.admin_command(binary, &arguments).stdout(Stdio::null()).status();
        assert!(status.unwrap().success(), "failed to adjust the stock");
    }

    /// Creates products, each with more stock than a run can reserve.
    pub fn create_products(&self, ids: &[String]) {
        let client = http_client();
        let put = |id: &String| {
            let product =
                json!({ "name": id, "price": { "amount": 1_999, "currency": "usd" }, "stock": UNITS });
            let request = client.put(format!("http://{}/v1/products/{id}", self.addresses[0]));
            request
                .bearer_auth(self.admin_token())
                .json(&product)
                .send()
                .unwrap()
                .error_for_status()
                .unwrap();
        };
        std::thread::scope(|scope| {
            for chunk in ids.chunks(ids.len().div_ceil(CREATE_THREADS)) {
                scope.spawn(|| chunk.iter().for_each(put));
            }
        });
    }

    /// Returns the value of each named counter in `/metrics`, summed over all labels and nodes.
    pub fn read_counters<const COUNT: usize>(&self, names: [&str; COUNT]) -> [f64; COUNT] {
        let client = http_client();
        let mut sums = [0.0; COUNT];
        for address in &self.addresses {
            let response =
                client.get(format!("http://{address}/metrics")).bearer_auth(self.admin_token()).send();
            let text = response.unwrap().error_for_status().unwrap().text().unwrap();
            for (sum, name) in sums.iter_mut().zip(names) {
                let values = text.lines().filter_map(|line| {
                    let (labels, value) = line.strip_prefix(name)?.rsplit_once(' ')?;
                    (labels.is_empty() || labels.starts_with('{')).then(|| value.parse::<f64>().unwrap())
                });
                *sum += values.sum::<f64>();
            }
        }
        sums
    }
}

impl Database {
    /// Returns the ids of the process and its children. PostgreSQL forks one child per connection.
    fn pids(&self) -> Vec<i32> {
        let parent = i32::try_from(self.child.id()).unwrap();
        let all_processes = procfs::process::all_processes().unwrap().flatten();
        let children =
            all_processes.filter_map(|process| process.stat().ok()).filter(|stat| stat.ppid == parent);
        [parent].into_iter().chain(children.map(|stat| stat.pid)).collect()
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        terminate(&mut self.child, Signal::TERM);
    }
}

impl Drop for Database {
    fn drop(&mut self) {
        // On SIGTERM, PostgreSQL would wait for its clients to disconnect.
        terminate(&mut self.child, Signal::INT);
    }
}

fn terminate(child: &mut Child, signal: Signal) {
    // The process may have exited already.
    let _ = kill_process(Pid::from_child(child), signal);
    let _ = child.wait();
}

/// Returns a base port for `up`, which needs the ports at offsets 0 to 2, 1000 to 1002 and 2000 to be free.
fn free_port() -> u16 {
    let bind_all = |first: u16| {
        [0, 1, 2, 1_000, 1_001, 1_002, 2_000].map(|offset| TcpListener::bind(("127.0.0.1", first + offset)))
    };
    (10_000..30_000).step_by(3).find(|&first| bind_all(first).iter().all(Result::is_ok)).unwrap()
}
