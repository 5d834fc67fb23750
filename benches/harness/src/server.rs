//! Starts and stops the servers under test as child processes.

use std::ffi::OsStr;
use std::io::{BufRead, BufReader};
use std::net::{SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;

use super::cpu_time;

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
    pub fn peer_addresses(&self) -> Vec<SocketAddr> {
        self.addresses.iter().map(|address| SocketAddr::new(address.ip(), address.port() + 1_000)).collect()
    }

    /// Returns the total CPU time of the server's processes, in nanoseconds.
    pub fn cpu_nanos(&self) -> u64 {
        self.pids.iter().map(|&pid| cpu_time::total(pid)).sum()
    }

    /// Returns the cluster's admin token.
    pub fn admin_token(&self) -> String {
        let token = std::fs::read_to_string(self.dir.path().join("cluster/admin.token")).unwrap();
        token.trim().to_owned()
    }

    /// Adds `units` to the stock of the sample product.
    pub fn add_stock(&self, binary: &Path, units: u32) {
        let status = Command::new(binary)
            .args(["product", "adjust", "sample", "--reason", "a bench", "--delta", &units.to_string()])
            .args(["--url", &format!("http://{}", self.addresses[0])])
            .env("FLASHSALE_TOKEN", self.admin_token())
            .stdout(Stdio::null())
            .status();
        assert!(status.unwrap().success(), "failed to adjust the stock");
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

/// Returns a base port for `up`, which needs three consecutive ports, the three 1000 above them, and one 2000
/// above.
fn free_port() -> u16 {
    let bind_all = |first: u16| {
        [0, 1, 2, 1_000, 1_001, 1_002, 2_000].map(|offset| TcpListener::bind(("127.0.0.1", first + offset)))
    };
    (10_000..30_000).step_by(3).find(|&first| bind_all(first).iter().all(Result::is_ok)).unwrap()
}
