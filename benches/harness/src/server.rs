//! Starts and stops the servers under test as child processes.

use std::ffi::OsStr;
use std::io::{BufRead, BufReader};
use std::net::{SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;

use super::spent;

/// A running server, stopped on drop.
pub struct Server {
    pub doors: Vec<SocketAddr>,
    pub processes: Vec<i32>,
    home: TempDir,
    child: Child,
    /// The server's database, if any. Stopped after the server.
    _store: Option<Store>,
}

/// A database process and its data directory. Stopped on drop.
pub struct Store {
    pub child: Child,
    pub home: TempDir,
}

/// Returns the flashsale binary to measure: `FLASHSALE_BIN` if set, otherwise `default`.
pub fn measured(own: &str) -> PathBuf {
    PathBuf::from(std::env::var_os("FLASHSALE_BIN").unwrap_or_else(|| own.into()))
}

impl Server {
    /// Starts a three-node cluster with `flashsale up`, passing `settings` as environment variables.
    pub fn cluster(binary: &Path, settings: &[(&str, &str)]) -> Server {
        let home = tempfile::tempdir().unwrap();
        let mut command = Command::new(binary);
        command
            .args(["up", "--http-port", &free_port().to_string(), "--data"])
            .arg(home.path().join("cluster"));
        command.envs(settings.iter().copied());
        if settings.iter().any(|(name, _)| name.starts_with("FLASHSALE__LIMITS__")) {
            // Without this flag, `up` does not limit local clients.
            command.arg("--limits");
        }
        Server::start(command, home, None)
    }

    /// Starts the benchmark executable itself as a server, with `arguments`.
    pub fn own(arguments: &[&OsStr], store: Option<Store>) -> Server {
        let mut command = Command::new(std::env::current_exe().unwrap());
        command.args(arguments);
        Server::start(command, tempfile::tempdir().unwrap(), store)
    }

    /// Spawns `command` and reads addresses and process ids from its stdout until it prints `ready`.
    fn start(mut command: Command, home: TempDir, store: Option<Store>) -> Server {
        let mut child = command.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
        let lines = BufReader::new(child.stdout.take().unwrap()).lines().map(Result::unwrap);
        let (mut doors, mut processes) = (Vec::new(), Vec::new());
        let mut is_ready = false;
        for line in lines {
            let mut words = line.split_whitespace().skip_while(|word| !word.starts_with("http://"));
            if let (Some(url), Some("pid"), Some(pid)) = (words.next(), words.next(), words.next()) {
                doors.push(url.trim_start_matches("http://").parse().unwrap());
                processes.push(pid.parse().unwrap());
            }
            is_ready = line == "ready";
            if is_ready {
                break;
            }
        }
        assert!(is_ready, "{command:?} did not start");
        // All database processes exist once the server is ready.
        processes.extend(store.iter().flat_map(Store::processes));
        Server { doors, processes, home, child, _store: store }
    }

    /// Returns the nodes' peer addresses. `up` sets each peer port to the HTTP port plus 1000.
    pub fn peers(&self) -> Vec<SocketAddr> {
        self.doors.iter().map(|door| SocketAddr::new(door.ip(), door.port() + 1_000)).collect()
    }

    /// Returns the total CPU time of the server's processes, in nanoseconds.
    pub fn cpu(&self) -> u64 {
        self.processes.iter().map(|&process| spent::total(process)).sum()
    }

    /// Returns the cluster's admin token.
    pub fn token(&self) -> String {
        let token = std::fs::read_to_string(self.home.path().join("cluster/admin.token")).unwrap();
        token.trim().to_owned()
    }

    /// Adds `units` to the stock of the sample product.
    pub fn stock(&self, binary: &Path, units: u32) {
        let done = Command::new(binary)
            .args(["product", "adjust", "sample", "--reason", "a bench", "--delta", &units.to_string()])
            .args(["--url", &format!("http://{}", self.doors[0])])
            .env("FLASHSALE_TOKEN", self.token())
            .stdout(Stdio::null())
            .status();
        assert!(done.unwrap().success(), "failed to adjust the stock");
    }
}

impl Store {
    /// Returns the ids of the process and its children. PostgreSQL forks one child per connection.
    fn processes(&self) -> Vec<i32> {
        let own = i32::try_from(self.child.id()).unwrap();
        let others = procfs::process::all_processes().unwrap().flatten();
        let children = others.filter_map(|process| process.stat().ok()).filter(|stat| stat.ppid == own);
        [own].into_iter().chain(children.map(|stat| stat.pid)).collect()
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        end(&mut self.child, Signal::TERM);
    }
}

impl Drop for Store {
    fn drop(&mut self) {
        // On SIGTERM, PostgreSQL would wait for its clients to disconnect.
        end(&mut self.child, Signal::INT);
    }
}

fn end(child: &mut Child, signal: Signal) {
    // The process may have exited already.
    let _ = kill_process(Pid::from_child(child), signal);
    let _ = child.wait();
}

/// Returns a base port for `up`, which needs three consecutive ports, the three 1000 above them, and one 2000
/// above.
fn free_port() -> u16 {
    let taken = |first: u16| {
        [0, 1, 2, 1_000, 1_001, 1_002, 2_000].map(|above| TcpListener::bind(("127.0.0.1", first + above)))
    };
    (10_000..30_000).step_by(3).find(|&first| taken(first).iter().all(Result::is_ok)).unwrap()
}
