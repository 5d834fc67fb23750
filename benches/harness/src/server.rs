//! Runs the servers under test as child processes, and calls their admin API.

use std::ffi::OsStr;
use std::fs::{self, File};
use std::io::{BufRead, BufReader};
use std::net::{SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use rustix::process::{Pid, Signal, kill_process};
use serde_json::json;
use tempfile::TempDir;

use super::cpu_time;

/// Units of stock per product: more than a run can reserve, but within the per-product maximum.
const AMPLE_STOCK: u32 = 999_000_000;
/// Maximum number of threads that create products.
const PRODUCT_CREATION_THREADS_MAX: usize = 16;

/// A running server or local cluster, started as one child process and stopped on drop.
pub struct RunningDeployment {
    pub addresses: Vec<SocketAddr>,
    pub pids: Vec<i32>,
    uses_tls: bool,
    dir: TempDir,
    command: Command,
    child: Child,
    /// The server's database, if any. Stopped after the server.
    database: Option<DatabaseProcess>,
}

/// A database process and its data directory. Stopped on drop.
pub struct DatabaseProcess {
    pub child: Child,
    pub dir: TempDir,
}

/// Returns the flashsale binary to measure: `$FLASHSALE_BIN` if set, otherwise `default`.
pub fn binary_under_test(default: &str) -> PathBuf {
    PathBuf::from(std::env::var_os("FLASHSALE_BIN").unwrap_or_else(|| default.into()))
}

pub fn http_client() -> reqwest::blocking::Client {
    // This fails only if a crypto provider is already installed, so the error is ignored.
    drop(rustls::crypto::ring::default_provider().install_default());
    reqwest::blocking::Client::builder().tls_certs_only([]).no_proxy().build().unwrap()
}

impl RunningDeployment {
    /// Starts a three-node cluster with `flashsale up`, passing `settings` as environment variables.
    pub fn start_cluster(binary: &Path, settings: &[(&str, &str)]) -> RunningDeployment {
        RunningDeployment::start_cluster_with_flags(binary, &[], settings)
    }

    /// Starts a cluster like [`RunningDeployment::start_cluster`], with further `flags` for `flashsale up`.
    pub fn start_cluster_with_flags(
        binary: &Path,
        flags: &[&str],
        settings: &[(&str, &str)],
    ) -> RunningDeployment {
        let dir = tempfile::tempdir().unwrap();
        let mut command = Command::new(binary);
        command
            .args(["up", "--http-port", &find_free_base_port().to_string(), "--data"])
            .arg(dir.path().join("cluster"));
        command.args(flags).envs(settings.iter().copied());
        if settings.iter().any(|(name, _)| name.starts_with("FLASHSALE__LIMITS__")) {
            // Without this flag, `flashsale up` applies no rate or connection limits to local clients.
            command.arg("--limits");
        }
        RunningDeployment::start(command, dir, None)
    }

    /// Starts the benchmark executable itself as a server, with `arguments`.
    pub fn spawn_self(arguments: &[&OsStr], database: Option<DatabaseProcess>) -> RunningDeployment {
        let mut command = Command::new(std::env::current_exe().unwrap());
        command.args(arguments);
        RunningDeployment::start(command, tempfile::tempdir().unwrap(), database)
    }

    fn start(mut command: Command, dir: TempDir, database: Option<DatabaseProcess>) -> RunningDeployment {
        command.stdout(Stdio::piped()).stderr(File::create(dir.path().join("stderr")).unwrap());
        let child = command.spawn().unwrap_or_else(|error| panic!("cannot run {command:?}: {error}"));
        let mut server = RunningDeployment {
            addresses: Vec::new(),
            pids: Vec::new(),
            uses_tls: false,
            dir,
            command,
            child,
            database,
        };
        server.wait_until_ready();
        server
    }

    /// Stops the server gracefully and starts it again with the same data.
    pub fn restart(&mut self) {
        terminate(&mut self.child, Signal::TERM);
        self.child = self.command.spawn().unwrap();
        self.wait_until_ready();
    }

    /// Reads addresses and process ids from the server's stdout until it prints `ready`.
    fn wait_until_ready(&mut self) {
        (self.addresses, self.pids) = (Vec::new(), Vec::new());
        for line in BufReader::new(self.child.stdout.take().unwrap()).lines().map(Result::unwrap) {
            let mut words = line.split_whitespace().skip_while(|word| !word.contains("://"));
            if let (Some(url), Some("pid"), Some(pid)) = (words.next(), words.next(), words.next()) {
                let (scheme, address) = url.split_once("://").unwrap();
                self.uses_tls = scheme == "https";
                self.addresses.push(address.parse().unwrap());
                self.pids.push(pid.parse().unwrap());
            }
            if line == "ready" {
                // All database processes exist once the server is ready, so their ids can be collected now.
                return self.pids.extend(self.database.iter().flat_map(DatabaseProcess::pids));
            }
        }
        let stderr = fs::read_to_string(self.dir.path().join("stderr")).unwrap();
        panic!("{:?} did not start: {stderr}", self.command);
    }

    /// Returns the nodes' peer addresses. `flashsale up` sets each peer port to the HTTP port plus 1000.
    pub fn peer_addresses(&self) -> impl Iterator<Item = String> {
        self.addresses.iter().map(|address| SocketAddr::new(address.ip(), address.port() + 1_000).to_string())
    }

    /// Returns the total CPU time of the server's processes, in nanoseconds.
    pub fn cpu_nanos(&self) -> u64 {
        self.pids.iter().map(|&pid| cpu_time::total_nanos(pid)).sum()
    }

    /// Waits up to six seconds for background work, such as a snapshot, to finish. That work would otherwise
    /// slow the server that is measured next.
    pub fn wait_until_idle(&self) {
        // Redis rewrites its log in a child process, so a new child counts as background work.
        let has_forked =
            || self.database.iter().flat_map(DatabaseProcess::pids).any(|pid| !self.pids.contains(&pid));
        cpu_time::wait_until_idle(&self.pids, has_forked);
    }

    /// Returns the directory in which `flashsale up` keeps the cluster's files.
    pub fn data_dir(&self) -> PathBuf {
        self.dir.path().join("cluster")
    }

    /// Returns the cluster's API token for `role`.
    pub fn token(&self, role: &str) -> String {
        fs::read_to_string(self.data_dir().join(format!("{role}.token"))).unwrap().trim().to_owned()
    }

    pub fn admin_token(&self) -> String {
        self.token("admin")
    }

    /// Returns a command that runs `binary` with `arguments` against this cluster, as its admin.
    pub fn admin_command(&self, binary: &Path, arguments: &[&str]) -> Command {
        let mut command = Command::new(binary);
        let scheme = if self.uses_tls { "https" } else { "http" };
        command.args(arguments).args(["--url", &format!("{scheme}://{}", self.addresses[0])]);
        if self.uses_tls {
            command.env("FLASHSALE_CA", self.data_dir().join("tls/ca.crt"));
        }
        command.env("FLASHSALE_TOKEN", self.admin_token());
        command
    }

    /// Adds more stock than a run can reserve to the product `sample`, which `flashsale up` creates.
    pub fn add_stock_to_sample_product(&self, binary: &Path) {
        let arguments =
            ["product", "adjust", "sample", "--reason", "a bench", "--delta", &AMPLE_STOCK.to_string()];
        let status = self.admin_command(binary, &arguments).stdout(Stdio::null()).status();
        assert!(status.unwrap().success(), "failed to adjust the stock");
    }

    /// Creates products, each with more stock than a run can reserve.
    pub fn create_products(&self, ids: &[String]) {
        let client = http_client();
        let put = |id: &String| {
            let product =
                json!({ "name": id, "price": { "amount": 1_999, "currency": "usd" }, "stock": AMPLE_STOCK });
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
            for chunk in ids.chunks(ids.len().div_ceil(PRODUCT_CREATION_THREADS_MAX)) {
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

impl DatabaseProcess {
    /// Returns the ids of the process and its children. PostgreSQL forks one child per connection.
    fn pids(&self) -> Vec<i32> {
        let parent = i32::try_from(self.child.id()).unwrap();
        let all_processes = procfs::process::all_processes().unwrap().flatten();
        let children =
            all_processes.filter_map(|process| process.stat().ok()).filter(|stat| stat.ppid == parent);
        [parent].into_iter().chain(children.map(|stat| stat.pid)).collect()
    }
}

impl Drop for RunningDeployment {
    fn drop(&mut self) {
        terminate(&mut self.child, Signal::TERM);
    }
}

impl Drop for DatabaseProcess {
    fn drop(&mut self) {
        // Send SIGINT, because on SIGTERM PostgreSQL would wait for its clients to disconnect.
        terminate(&mut self.child, Signal::INT);
    }
}

fn terminate(child: &mut Child, signal: Signal) {
    // The process may have exited already, so errors are ignored.
    let _ = kill_process(Pid::from_child(child), signal);
    let _ = child.wait();
}

/// Returns a base port for `flashsale up`, which needs free ports at offsets 0-2, 1000-1002 and 2000.
fn find_free_base_port() -> u16 {
    let bind_all = |first: u16| {
        [0, 1, 2, 1_000, 1_001, 1_002, 2_000].map(|offset| TcpListener::bind(("127.0.0.1", first + offset)))
    };
    (10_000..30_000).step_by(3).find(|&first| bind_all(first).iter().all(Result::is_ok)).unwrap()
}
