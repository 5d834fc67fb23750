//! A throwaway PostgreSQL server on a free loopback port.

use std::fs::Permissions;
use std::net::TcpListener;
use std::os::unix::fs::{PermissionsExt, chown};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::time::Duration;

use rustix::process::{Pid, Signal, geteuid, kill_process};
use tempfile::TempDir;
use tokio_postgres::{Client, NoTls, SimpleQueryMessage};

pub(crate) const PASSWORD: &str = "password-of-a-test";
/// The directory in which Debian installs PostgreSQL. It is not on `PATH`.
const DEBIAN_POSTGRES_DIR: &str = "/usr/lib/postgresql";
/// A shell script that mounts a small tmpfs in a private namespace. It then enters a second namespace as a
/// non-root user, because PostgreSQL refuses to run as root.
const MOUNT_SMALL_DISK_SCRIPT: &str =
    "mount -t tmpfs -o size=4m tmpfs small && exec unshare --map-user=1 --map-group=1 \"$@\"";

/// A server with the database `shop`, owned by the unprivileged role `shop`. It is stopped on drop.
pub(crate) struct PostgresServer {
    pub(crate) port: u16,
    /// Whether the next restart mounts a 4 MiB file system on the subdirectory `small`.
    pub(crate) has_small_disk: bool,
    process: Option<Child>,
    directory: TempDir,
}

impl PostgresServer {
    pub(crate) async fn start() -> PostgresServer {
        let directory = tempfile::tempdir().expect("a directory");
        let port = TcpListener::bind("127.0.0.1:0")
            .and_then(|listener| listener.local_addr())
            .expect("a port")
            .port();
        let mut server = PostgresServer { port, has_small_disk: false, process: None, directory };
        std::fs::create_dir(server.path("small")).expect("a directory");
        chown_to_server_user(server.directory.path());
        server.write_file("password", PASSWORD);
        let mut initdb = server.command(find_postgres_program("initdb"));
        initdb.args(
            "-D data -U admin -A scram-sha-256 --pwfile password -E UTF8 --no-locale --no-sync".split(' '),
        );
        let output =
            initdb.output().expect("install PostgreSQL, or set FLASHSALE_POSTGRES_BIN to its programs");
        assert!(output.status.success(), "{output:?}");
        server.restart(&[]).await;
        let admin = server.try_connect("admin", "postgres").await.expect("the server is running");
        query_as_text(&admin, &format!("CREATE ROLE shop LOGIN PASSWORD '{PASSWORD}'")).await;
        query_as_text(&admin, "CREATE DATABASE shop OWNER shop").await;
        server
    }

    /// Starts the server again, with `settings` such as `ssl=on`.
    pub(crate) async fn restart(&mut self, settings: &[&str]) {
        self.stop();
        let mut command = self.command(if self.has_small_disk {
            "unshare".into()
        } else {
            find_postgres_program("postgres")
        });
        if self.has_small_disk {
            command
                .args(["-Urm", "sh", "-c", MOUNT_SMALL_DISK_SCRIPT, "sh"])
                .arg(find_postgres_program("postgres"));
        }
        command.args(["-D", "data", "-h", "127.0.0.1", "-k", "", "-p", &self.port.to_string()]);
        command.args(settings.iter().flat_map(|setting| ["-c", setting]));
        let log = std::fs::File::create(self.path("log")).expect("a log file");
        self.process = Some(command.stderr(log).spawn().expect("the server starts"));
        // Check the log instead of connecting, so that the test never contacts another server that took the
        // port.
        let is_ready = async || self.read_log().contains("ready to accept connections");
        cluster::wait_until("PostgreSQL is ready", Duration::from_secs(30), is_ready).await;
    }

    pub(crate) fn stop(&mut self) {
        if let Some(mut process) = self.process.take() {
            let _ = kill_process(Pid::from_child(&process), Signal::INT);
            let _ = process.wait();
        }
    }

    pub(crate) fn url(&self) -> String {
        format!("postgres://shop:{PASSWORD}@127.0.0.1:{}/shop", self.port)
    }

    /// Connects to the database `shop` as a superuser.
    pub(crate) async fn connect_as_admin(&self) -> Client {
        self.try_connect("admin", "shop").await.expect("the server is running")
    }

    /// Connects with the sink's role, so that ownership does not protect what the test creates.
    pub(crate) async fn connect_as_shop(&self) -> Client {
        self.try_connect("shop", "shop").await.expect("the server is running")
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    /// Writes a file that only the server's user can read.
    pub(crate) fn write_file(&self, name: &str, content: &str) {
        std::fs::write(self.path(name), content).expect("the file is written");
        std::fs::set_permissions(self.path(name), Permissions::from_mode(0o600)).expect("the mode is set");
        chown_to_server_user(&self.path(name));
    }

    async fn try_connect(&self, user: &str, database: &str) -> Result<Client, tokio_postgres::Error> {
        let url = format!("postgres://{user}:{PASSWORD}@127.0.0.1:{}/{database}", self.port);
        let (client, connection) = tokio_postgres::connect(&url, NoTls).await?;
        tokio::spawn(connection);
        Ok(client)
    }

    fn command(&self, program: PathBuf) -> Command {
        let mut command = Command::new(program);
        command.current_dir(self.directory.path());
        if let Some((user, group)) = server_user() {
            command.uid(user).gid(group);
        }
        command
    }

    fn read_log(&self) -> String {
        std::fs::read_to_string(self.path("log")).unwrap_or_default()
    }
}

impl Drop for PostgresServer {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let log = self.read_log();
            eprintln!("--- PostgreSQL log, newest first:\n{:#?}", Vec::from_iter(log.lines().rev().take(20)));
        }
        self.stop();
    }
}

/// Runs `sql` and returns its rows as lines, with `|` between the values.
pub(crate) async fn query_as_text(client: &Client, sql: &str) -> String {
    let messages = client.simple_query(sql).await.unwrap_or_else(|error| panic!("{sql}: {error:?}"));
    let rows = messages.iter().filter_map(|message| {
        let SimpleQueryMessage::Row(row) = message else { return None };
        Some(Vec::from_iter((0..row.len()).map(|index| row.get(index).unwrap_or("NULL"))).join("|"))
    });
    Vec::from_iter(rows).join("\n")
}

/// Finds a program in `FLASHSALE_POSTGRES_BIN`, in the newest PostgreSQL that Debian installed, or on `PATH`.
fn find_postgres_program(name: &str) -> PathBuf {
    let versions = std::fs::read_dir(DEBIAN_POSTGRES_DIR).into_iter().flatten().flatten();
    let debian_bin_dir =
        versions.map(|version| version.path().join("bin")).filter(|bin| bin.join(name).exists()).max();
    std::env::var_os("FLASHSALE_POSTGRES_BIN")
        .map(PathBuf::from)
        .or(debian_bin_dir)
        .unwrap_or_default()
        .join(name)
}

/// Returns the uid and gid of the `postgres` user if this process is root, because PostgreSQL refuses to run
/// as root.
fn server_user() -> Option<(u32, u32)> {
    let users = std::fs::read_to_string("/etc/passwd").ok().filter(|_| geteuid().is_root())?;
    let mut fields = users.lines().find(|line| line.starts_with("postgres:"))?.split(':').skip(2);
    Some((fields.next()?.parse().ok()?, fields.next()?.parse().ok()?))
}

fn chown_to_server_user(path: &Path) {
    let (user, group) = server_user().unzip();
    chown(path, user, group).expect("the owner is set");
}
