//! Redis baseline: one script grants a hold atomically, and Redis syncs the write before it responds.

use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::Arc;

use axum::Router;
use harness::Database;
use redis::{AsyncConnectionConfig, Client, Script};

use super::frontend::{self, Attempt};

const SOCKET: &str = "redis.sock";
/// More stock than a run can reserve.
const UNITS: u32 = 1_000_000_000;

/// Starts a private Redis server. Returns `None` if Redis is not installed.
pub(super) fn start() -> Option<Database> {
    let dir = tempfile::tempdir().unwrap();
    let mut command = Command::new("redis-server");
    command.args(["--port", "0", "--unixsocket", SOCKET, "--save", "", "--appendonly", "yes"]);
    command.args(["--appendfsync", "always", "--dir"]).arg(dir.path()).current_dir(dir.path());
    let child = command.stdout(Stdio::null()).spawn().ok()?;
    Some(Database { child, dir })
}

pub(super) async fn app(dir: &Path, response_bytes: usize) -> Router {
    let client = Client::open(format!("redis+unix://{}", dir.join(SOCKET).display())).unwrap();
    // No timeout: a slow response should be measured, not fail.
    let config = AsyncConnectionConfig::new().set_response_timeout(None);
    let connect = async || client.get_multiplexed_async_connection_with_config(&config).await;
    let mut connection = frontend::connect_with_retry(connect).await;
    let () = redis::cmd("SET").arg("free:sample").arg(UNITS).query_async(&mut connection).await.unwrap();
    let script = Arc::new(Script::new(include_str!("redis.lua")));
    frontend::route(async move |attempt: Attempt| {
        let Attempt { buyer, key, quantity, id } = &attempt;
        let mut call = script.prepare_invoke();
        call.key(format!("answer:{buyer}:{key}")).key(format!("bought:sample:{buyer}")).key("free:sample");
        call.key(format!("hold:{id}")).key("ends").arg(id).arg(buyer).arg(quantity);
        let db_result: String = call.invoke_async(&mut connection.clone()).await.unwrap();
        attempt.response(&db_result, response_bytes)
    })
}
