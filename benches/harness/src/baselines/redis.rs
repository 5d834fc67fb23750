//! A Redis implementation of reservations, for comparison in benchmarks. A Lua script reserves stock
//! atomically, and Redis syncs the write to disk before it responds.

use std::borrow::Cow;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::Arc;

use axum::Router;
use axum::body::Bytes;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::post;
use redis::aio::MultiplexedConnection;
use redis::{AsyncConnectionConfig, Client, Cmd, Script};
use serde::Deserialize;
use uuid::Uuid;

use super::frontend::{self, RESPONSE_HEADER_BYTES, ReserveRequest};
use super::process::DatabaseProcess;

const SOCKET_FILE: &str = "redis.sock";
/// More stock than a run can reserve.
const AMPLE_STOCK: u32 = 1_000_000_000;
/// The number of arguments and bytes to preallocate for one call of the Lua script.
const CALL_ARGUMENT_COUNT: usize = 11;
const CALL_BYTES: usize = 256;

struct RedisStore {
    connection: MultiplexedConnection,
    script_hash: String,
}

#[derive(Deserialize)]
struct BatchRequestBody<'a> {
    #[serde(borrow)]
    attempts: Vec<BatchedReservation<'a>>,
}

#[derive(Deserialize)]
struct BatchedReservation<'a> {
    #[serde(borrow)]
    product_id: Cow<'a, str>,
    #[serde(borrow)]
    buyer_id: Cow<'a, str>,
    #[serde(borrow)]
    idempotency_key: Cow<'a, str>,
    quantity: u32,
}

/// Starts a private Redis server. Returns `None` if Redis is not installed.
pub(super) fn start_server() -> Option<DatabaseProcess> {
    let dir = tempfile::tempdir().unwrap();
    let mut command = Command::new("redis-server");
    command.args(["--port", "0", "--unixsocket", SOCKET_FILE, "--save", "", "--appendonly", "yes"]);
    command.args(["--appendfsync", "always", "--dir"]).arg(dir.path()).current_dir(dir.path());
    let child = command.stdout(Stdio::null()).spawn().ok()?;
    Some(DatabaseProcess { child, dir })
}

pub(super) async fn router(dir: &Path, response_bytes: usize) -> Router {
    let client = Client::open(format!("redis+unix://{}", dir.join(SOCKET_FILE).display())).unwrap();
    // No timeout: a slow response should be measured, not fail.
    let config = AsyncConnectionConfig::new().set_response_timeout(None);
    let connect = async || client.get_multiplexed_async_connection_with_config(&config).await;
    let mut connection = frontend::connect_with_retry(connect).await;
    let () =
        redis::cmd("SET").arg("free:sample").arg(AMPLE_STOCK).query_async(&mut connection).await.unwrap();
    let script_hash = Script::new(include_str!("redis.lua")).load_async(&mut connection).await.unwrap();
    let store = Arc::new(RedisStore { connection, script_hash });
    let batch_store = Arc::clone(&store);
    let reserve_handler = async move |request: ReserveRequest| {
        let ReserveRequest { buyer, idempotency_key, quantity, hold_id } = &request;
        let call = store.reserve_command("sample", buyer, idempotency_key, *quantity, hold_id);
        let db_result: String = call.query_async(&mut store.connection.clone()).await.unwrap();
        request.build_response(&db_result, response_bytes)
    };
    let batch_handler = async move |body: Bytes| batch_store.reserve_batch(&body, response_bytes).await;
    frontend::reservation_router(reserve_handler).route("/v1/reservations/batch", post(batch_handler))
}

impl RedisStore {
    fn reserve_command(
        &self,
        product: &str,
        buyer: &str,
        idempotency_key: &str,
        quantity: u32,
        hold_id: &str,
    ) -> Cmd {
        let mut call = Cmd::with_capacity(CALL_ARGUMENT_COUNT, CALL_BYTES);
        call.arg("EVALSHA").arg(&self.script_hash).arg(5);
        call.arg(format!("answer:{buyer}:{idempotency_key}")).arg(format!("bought:{product}:{buyer}"));
        call.arg(format!("free:{product}")).arg(format!("hold:{hold_id}")).arg("ends");
        call.arg(hold_id).arg(buyer).arg(quantity);
        call
    }

    /// Runs the Lua script once per reservation request in `body`, all in one pipeline.
    async fn reserve_batch(&self, body: &[u8], response_bytes: usize) -> Response {
        let Ok(BatchRequestBody { attempts }) = serde_json::from_slice(body) else {
            return StatusCode::BAD_REQUEST.into_response();
        };
        let mut pipeline = redis::pipe();
        for BatchedReservation { product_id, buyer_id, idempotency_key, quantity } in &attempts {
            let hold_id = Uuid::now_v7().to_string();
            pipeline.add_command(self.reserve_command(
                product_id,
                buyer_id,
                idempotency_key,
                *quantity,
                &hold_id,
            ));
        }
        let db_results: Vec<String> = pipeline.query_async(&mut self.connection.clone()).await.unwrap();
        let mut body = String::with_capacity(response_bytes);
        body.push_str(r#"{"results":["#);
        for (index, (attempt, db_result)) in attempts.iter().zip(&db_results).enumerate() {
            if index > 0 {
                body.push(',');
            }
            if Uuid::try_parse(db_result).is_ok() {
                let padded_len =
                    response_bytes.saturating_sub(RESPONSE_HEADER_BYTES) * (index + 1) / attempts.len();
                body.push_str(r#"{"status":201,"reservation":"#);
                frontend::write_hold(&mut body, db_result, &attempt.buyer_id, attempt.quantity, padded_len);
            } else {
                body.extend([r#"{"status":409,"code":""#, db_result, "\""]);
            }
            body.push('}');
        }
        body.push_str("]}");
        ([(header::CONTENT_TYPE, "application/json")], body).into_response()
    }
}
