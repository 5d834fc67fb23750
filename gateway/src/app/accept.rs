//! Accept loop and graceful shutdown.

use std::io;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::Handle;
use tokio::task::JoinSet;
use tokio::time::MissedTickBehavior;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use super::{App, connection};
use crate::backend_api::SubmitError;
use crate::http::limits::AdaptiveBackoff;
use crate::http::problem::Problem;
use crate::http::server::arrival::{UnreadInput, Watermark};
use crate::http::server::connection_slots::{AcceptedClient, ConnectionSlots, WAITING_CLIENT_CHECK_INTERVAL};
use crate::http::server::eviction::ConnectionActivity;
use crate::http::server::poll_budget::PollBudget;
use crate::http::server::socket;

/// Delay after a failed `accept`. The usual cause is file descriptor exhaustion, which clears as connections
/// close.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(50);

/// Delay before restarting the task that publishes server-sent events, after it panics.
const PUBLISHER_RESTART_DELAY: Duration = Duration::from_secs(1);

/// Result of a graceful shutdown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DrainReport {
    /// Number of connections that were still busy at the deadline and were aborted.
    pub aborted_connections: usize,
}

/// Serves `app` on `listener` until `shutdown` completes, then stops accepting and lets in-flight requests
/// finish within the configured `drain_timeout`. Dropping the returned future aborts all connections, so
/// none outlives it.
pub fn serve(
    listener: TcpListener,
    app: App,
    shutdown: impl Future<Output = ()> + Send + 'static,
) -> impl Future<Output = DrainReport> + Send {
    serve_boxed(listener, app, Box::pin(shutdown))
}

/// This function is non-generic and returns a boxed future, so that the request handling code is compiled
/// once in this crate instead of in every caller.
fn serve_boxed(
    listener: TcpListener,
    app: App,
    shutdown: BoxFuture<'static, ()>,
) -> BoxFuture<'static, DrainReport> {
    Box::pin(async move {
        let Some(runtime) = app.connection_config().worker_runtimes.first().cloned() else {
            return serve_until_drained(listener, app, shutdown).await;
        };

        // The first worker accepts, so that a crowd's connections do not compete with the caller's thread.
        let listener = listener.into_std();
        let serving = runtime.spawn(async move {
            let listener = listener.and_then(TcpListener::from_std).expect("a runtime can watch a listener");
            serve_until_drained(listener, app, shutdown).await
        });
        AbortOnDropHandle::new(serving).await.expect("the accept loop does not panic")
    })
}

async fn serve_until_drained(
    listener: TcpListener,
    app: App,
    shutdown: BoxFuture<'static, ()>,
) -> DrainReport {
    let stop = CancellationToken::new();
    let mut connections = JoinSet::new();
    let mut publisher_task = JoinSet::new();
    spawn_on_worker(
        &mut publisher_task,
        app.connection_config().worker_runtimes.last(),
        supervise_publisher(app.clone()),
    );
    let mut worker_tasks = JoinSet::new();
    let workers = start_workers(&app.connection_config().worker_runtimes, &mut worker_tasks);

    // A runtime polls its main future out of turn, so the accept loop has a watermark of its own, which is
    // polled right after the loop.
    let watermark = Watermark::default();
    let backlog = UnreadInput::new(watermark.clone(), app.connection_config().listening_since_us);
    let mut accepting = Box::pin(accept_loop(&listener, &backlog, &workers, &app, &stop, &mut connections));
    tokio::select! {
        biased;
        () = wait_for_shutdown(&app, shutdown) => {}
        () = backlog.track(accepting.as_mut()) => {}
        () = tokio::task::coop::unconstrained(watermark.run()) => {}
    }

    drop(accepting);
    drop(listener);
    stop.cancel();
    app.context().close_streams();
    publisher_task.shutdown().await;
    drain(&app, connections).await
}

/// A runtime that serves connections.
struct Worker<'r> {
    /// `None` for the current runtime.
    runtime: Option<&'r Handle>,
    watermark: Watermark,
    /// Set if the runtime is the caller's, which also runs Raft.
    poll_budget: Option<Arc<PollBudget>>,
    /// Each open connection holds a reference.
    connections: Arc<()>,
}

/// Returns a worker for each of `runtimes`, of which the first is the current one. There is at least one worker.
fn start_workers<'r>(runtimes: &'r [Handle], worker_tasks: &mut JoinSet<()>) -> Vec<Worker<'r>> {
    let start = |index: usize| {
        let runtime = runtimes.get(index).filter(|_| index > 0);
        let poll_budget = runtimes.is_empty().then(Arc::<PollBudget>::default);
        if let Some(budget) = &poll_budget {
            worker_tasks.spawn(Arc::clone(budget).keep_renewing());
        }

        let worker =
            Worker { runtime, watermark: Watermark::default(), poll_budget, connections: Arc::default() };
        spawn_on_worker(worker_tasks, worker.runtime, worker.watermark.clone().run());
        worker
    };
    (0..runtimes.len().max(1)).map(start).collect()
}

/// Waits for the shutdown signal, then gives load balancers time to see that this node is draining.
async fn wait_for_shutdown(app: &App, shutdown: BoxFuture<'static, ()>) {
    shutdown.await;
    app.drain_flag().start();
    tokio::time::sleep(app.connection_config().shutdown_accept_period).await;
}

/// Runs the task that publishes server-sent events, and restarts it after a panic.
async fn supervise_publisher(app: App) {
    while let Err(panic) = AssertUnwindSafe(app.context().publish_to_streams()).catch_unwind().await {
        app.report_panic(&*panic);
        tokio::time::sleep(PUBLISHER_RESTART_DELAY).await;
    }
}

async fn accept_loop(
    listener: &TcpListener,
    backlog: &UnreadInput,
    workers: &[Worker<'_>],
    app: &App,
    stop: &CancellationToken,
    connections: &mut JoinSet<()>,
) {
    let config = app.connection_config();
    let mut listener = socket::ConfiguredListener::new(listener, config.stalled_response_timeout);
    let mut worker = 0;
    let mut slots = ConnectionSlots::new(config.connections_max);
    let retry_after_backoff = AdaptiveBackoff::new();
    // At the connection limit, a new client waits for a free slot. On each tick, waiting clients may evict
    // more kinds of connection, and clients that have waited too long are refused.
    let mut waiting_client_timer = tokio::time::interval(WAITING_CLIENT_CHECK_INTERVAL);
    waiting_client_timer.set_missed_tick_behavior(MissedTickBehavior::Delay);

    loop {
        tokio::select! {
            biased;
            // Remove finished connection tasks first, so that closed connections do not count toward the
            // limit.
            Some(_) = connections.join_next() => {}
            _ = waiting_client_timer.tick(), if slots.has_waiting_clients() => {
                for client in slots.advance_stages() {
                    app.metrics().connections_refused.inc();
                    let detail = "too many open connections; the request was not processed";
                    let problem = Problem::from(SubmitError::Overloaded).with_detail(detail);
                    refuse_connection(app, &client.stream, &problem.with_retry_after(retry_after_backoff.record_rejection()));
                }
            }
            accepted = listener.accept(backlog), if slots.has_room_in_queue() => match accepted {
                Ok((stream, peer_ip)) => match app.admit_connection(peer_ip) {
                    Ok(permit) => {
                        let client = AcceptedClient { stream, peer_ip, permit, connected_at_us: backlog.since_us() };
                        slots.push(client, connections.len());
                    }
                    Err(problem) => refuse_connection(app, &stream, &problem),
                },
                Err(error) => handle_accept_error(error).await,
            },
        }

        while let Some((client, activity)) = slots.admit_next(connections.len()) {
            retry_after_backoff.record_served();
            worker = next_worker(workers, worker);
            spawn_connection(connections, &workers[worker], client, activity, app.clone(), stop.clone());
        }
    }
}

/// Returns the worker with the fewest connections, and among equals the next in turn. Turns alone could give a proxy's
/// few lasting connections to one worker, if short ones come between them.
fn next_worker(workers: &[Worker<'_>], previous: usize) -> usize {
    let in_turn = (previous + 1..workers.len()).chain(0..=previous);
    in_turn.min_by_key(|&index| Arc::strong_count(&workers[index].connections)).expect("there is a worker")
}

fn spawn_connection(
    connections: &mut JoinSet<()>,
    worker: &Worker<'_>,
    mut client: AcceptedClient,
    activity: Arc<ConnectionActivity>,
    app: App,
    stop: CancellationToken,
) {
    if let Some(runtime) = worker.runtime {
        // `from_std` registers the socket with the reactor of the current runtime context.
        let _context = runtime.enter();
        client.stream = match client.stream.into_std().and_then(TcpStream::from_std) {
            Ok(stream) => stream,
            Err(error) => return tracing::warn!(%error, "failed to move a connection to a worker thread"),
        };
    }
    let reference = Arc::clone(&worker.connections);
    let task =
        connection::run(client, worker.watermark.clone(), worker.poll_budget.clone(), activity, app, stop)
            .map(|()| drop(reference));
    spawn_on_worker(connections, worker.runtime, task);
}

/// Spawns a task on `worker`, or on the current runtime if there is none.
fn spawn_on_worker(
    tasks: &mut JoinSet<()>,
    worker: Option<&Handle>,
    task: impl Future<Output = ()> + Send + 'static,
) {
    match worker {
        Some(worker) => tasks.spawn_on(task, worker),
        None => tasks.spawn(task),
    };
}

/// Writes `problem` to a refused connection without waiting, so the write may fail. Does nothing with TLS,
/// because the client could not read a plaintext response.
fn refuse_connection(app: &App, stream: &TcpStream, problem: &Problem) {
    if app.connection_config().tls.is_some() {
        return;
    }
    // Read the request first. Closing a socket with unread data resets the connection, and the client could
    // lose the response.
    let _request = stream.try_read(&mut [0; 4_096]);
    if let Err(error) = stream.try_write(problem.to_http1_response().as_bytes()) {
        tracing::debug!(%error, "failed to write the response to a refused connection");
    }
}

async fn handle_accept_error(error: io::Error) {
    if matches!(error.kind(), io::ErrorKind::ConnectionAborted | io::ErrorKind::ConnectionReset) {
        return;
    }
    tracing::warn!(%error, "failed to accept a connection");
    tokio::time::sleep(ACCEPT_BACKOFF).await;
}

async fn drain(app: &App, mut connections: JoinSet<()>) -> DrainReport {
    let all_closed = async { while connections.join_next().await.is_some() {} };
    let is_drained = tokio::time::timeout(app.connection_config().drain_timeout, all_closed).await.is_ok();
    let aborted_connections = if is_drained { 0 } else { connections.len() };
    if aborted_connections > 0 {
        tracing::warn!(cut = aborted_connections, "connections were still busy at the drain deadline");
        connections.shutdown().await;
    }
    DrainReport { aborted_connections }
}
