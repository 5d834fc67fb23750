//! Measures the overhead of passing requests to an actix actor.
//!
//! Compares two designs: one actor message per request, and a shared inbox with coalesced wakeups. The actor
//! that owns a shard uses the second. Run with `cargo bench -p node --bench mailbox`.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Instant;

use actix::{Actor, Arbiter, Context, Handler, System};

const REQUEST_COUNT: u64 = 2_000_000;

/// A placeholder of about the size of a request.
struct DummyRequest(#[expect(dead_code, reason = "only its size matters")] [u64; 16]);
/// Signals that the inbox is not empty.
struct Wake;

impl actix::Message for DummyRequest {
    type Result = ();
}
impl actix::Message for Wake {
    type Result = ();
}

#[derive(Clone, Default)]
struct Inbox {
    requests: Arc<Mutex<Vec<DummyRequest>>>,
    is_wakeup_pending: Arc<AtomicBool>,
    handled_count: Arc<AtomicU64>,
}

struct CountingActor(Inbox);

impl Actor for CountingActor {
    type Context = Context<CountingActor>;

    fn started(&mut self, ctx: &mut Context<CountingActor>) {
        ctx.set_mailbox_capacity(1 << 16);
    }
}

impl Handler<DummyRequest> for CountingActor {
    type Result = ();

    fn handle(&mut self, request: DummyRequest, _: &mut Context<CountingActor>) {
        std::hint::black_box(request);
        self.0.handled_count.fetch_add(1, Ordering::Relaxed);
    }
}

impl Handler<Wake> for CountingActor {
    type Result = ();

    fn handle(&mut self, _: Wake, _: &mut Context<CountingActor>) {
        self.0.is_wakeup_pending.store(false, Ordering::Release);
        let requests = std::mem::take(&mut *self.0.requests.lock().expect("lock is not poisoned"));
        self.0.handled_count.fetch_add(requests.len() as u64, Ordering::Relaxed);
    }
}

/// Returns the CPU time of all threads in this process, in nanoseconds.
fn cpu_nanos() -> u128 {
    let time = rustix::time::clock_gettime(rustix::time::ClockId::ProcessCPUTime);
    u128::try_from(time.tv_sec).unwrap_or(0) * 1_000_000_000 + u128::try_from(time.tv_nsec).unwrap_or(0)
}

#[expect(clippy::print_stdout, reason = "a benchmark prints its results")]
fn measure(name: &str, inbox: &Inbox, send: impl Fn() -> bool) {
    inbox.handled_count.store(0, Ordering::Relaxed);
    let (started_at, cpu_before) = (Instant::now(), cpu_nanos());
    for _ in 0..REQUEST_COUNT {
        while !send() {
            std::thread::yield_now();
        }
    }
    while inbox.handled_count.load(Ordering::Relaxed) < REQUEST_COUNT {
        std::thread::yield_now();
    }
    let cpu = (cpu_nanos() - cpu_before) / u128::from(REQUEST_COUNT);
    let wall = started_at.elapsed().as_nanos() / u128::from(REQUEST_COUNT);
    println!("{name:<40} {cpu:>6} ns CPU {wall:>6} ns wall per request");
}

fn main() {
    let system = System::new();
    let arbiter = Arbiter::new();
    let inbox = Inbox::default();
    let actor = CountingActor(inbox.clone());
    let address = CountingActor::start_in_arbiter(&arbiter.handle(), |_| actor);
    measure("one message per request", &inbox, || address.try_send(DummyRequest([0; 16])).is_ok());
    measure("inbox with coalesced wakeups", &inbox, || {
        inbox.requests.lock().expect("lock is not poisoned").push(DummyRequest([0; 16]));
        inbox.is_wakeup_pending.swap(true, Ordering::AcqRel) || address.try_send(Wake).is_ok()
    });
    arbiter.stop();
    drop(system);
}
