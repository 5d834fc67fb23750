//! Tests the rate limiter for calls to the payment provider, using tokio's paused clock.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use engine::limits::DEFAULT_PAYMENT_WINDOW;
use engine::types::text::AccountName;
use tokio::task::JoinSet;
use tokio::time::{Instant, advance, sleep};

use super::call_queue::{CallQueue, PermitRequest};
use super::*;
use crate::client::{Endpoint, RateLimitScope};
use crate::config::{Account, AccountRateLimits, Accounts, Secret};

const ORDER_ENDPOINTS: [Endpoint; 3] =
    [Endpoint::CreateIntent, Endpoint::ConfirmIntent, Endpoint::CaptureIntent];

fn account_name(text: &str) -> AccountName {
    AccountName::new(text).expect("a name")
}

fn accounts(names: &[&str]) -> Accounts {
    let account = |&text: &&str| Account {
        name: account_name(text),
        secret_key: Secret::new(&format!("sk_test_{text}")).expect("a secret"),
        publishable_key: "pk_test_1".to_owned(),
        rate_limits: AccountRateLimits::default(),
        is_retired: false,
    };
    Accounts::new(names.iter().map(account).collect()).expect("valid accounts")
}

fn new_limiter(names: &[&str]) -> Arc<CallRateLimiter> {
    Arc::new(CallRateLimiter::new(&accounts(names)))
}

/// Waits for a permit to call `endpoint` on the provider account "a". The request has no deadline.
async fn acquire_permit(limiter: &CallRateLimiter, endpoint: Endpoint) {
    limiter.acquire_call_permit(&account_name("a"), endpoint, None).await.expect("a permit");
}

type PermitLog = Arc<Mutex<BTreeMap<(AccountName, Endpoint), Vec<Duration>>>>;

/// Period in which an authorization can be captured.
const CAPTURE_WINDOW: Duration = Duration::from_secs(7 * 24 * 60 * 60);

/// Acquires the permits for one order's provider calls, and logs when each was granted. Panics if a permit is
/// late. As in production, the create and confirm calls are due at the end of `DEFAULT_PAYMENT_WINDOW` or at
/// `release_by` (when the reserved stock is released), whichever is earlier.
async fn acquire_order_permits(
    limiter: Arc<CallRateLimiter>,
    log: PermitLog,
    account: AccountName,
    release_by: Instant,
    started_at: Instant,
) {
    limiter.acquire_start_permit(&account, Some(release_by)).await.expect("a start permit");
    let window = Duration::from_millis(DEFAULT_PAYMENT_WINDOW.0);
    let pay_by = (Instant::now() + window).min(release_by);
    for endpoint in ORDER_ENDPOINTS {
        let deadline = if endpoint == Endpoint::CaptureIntent { started_at + CAPTURE_WINDOW } else { pay_by };
        limiter.acquire_call_permit(&account, endpoint, Some(deadline)).await.expect("a permit");
        let (granted_at, deadline) = (started_at.elapsed(), deadline - started_at);
        assert!(
            granted_at <= deadline,
            "{endpoint:?} at {account} got its permit at {granted_at:?}, after the deadline {deadline:?}"
        );
        log.lock().expect("the log").entry((account.clone(), endpoint)).or_default().push(granted_at);
    }
}

/// Returns the highest number of `times` in any one-second window.
fn max_per_second(times: &[Duration]) -> usize {
    let one_second = Duration::from_secs(1);
    let count_from =
        |from: Duration| times.iter().filter(move |at| **at >= from && **at < from + one_second).count();
    times.iter().map(|from| count_from(*from)).max().unwrap_or(0)
}

#[tokio::test(start_paused = true)]
async fn orders_drain_at_rate_limit_and_meet_deadlines() {
    let names = ["a", "b", "c", "d", "e"];
    let limiter = new_limiter(&names);
    let (admission, log, started_at) = (limiter.admission_control(), PermitLog::default(), Instant::now());
    let mut orders = JoinSet::new();
    for n in 0..10_000_u64 {
        let account = account_name(names[usize::try_from(n % 5).expect("fits in usize")]);
        // `try_admit` assumes 24.5 payments per second plus 3 s of overhead. Each deadline is only half a
        // second later than that estimate, so a payment that is served out of order misses it.
        let position = u32::try_from(n / 5).expect("fits in u32");
        let release_by =
            started_at + Duration::from_millis(3_500) + Duration::from_secs(2) * (position + 1) / 49;
        admission.try_admit(&account, release_by).expect("every order is admitted");
        orders.spawn(acquire_order_permits(
            Arc::clone(&limiter),
            Arc::clone(&log),
            account,
            release_by,
            started_at,
        ));
    }
    orders.join_all().await;
    let seconds = started_at.elapsed().as_secs_f64();
    // 2,000 orders per account take 80 s at 25 calls per second per endpoint. The 5% margin allows for the
    // start and the end of the run, when some endpoints are idle.
    assert!(seconds <= 80.0 / 0.95, "{seconds} s");
    limiter.shutdown().await;
    let log = log.lock().expect("the log");
    assert_eq!(log.len(), 15);
    for (key, times) in log.iter() {
        assert_eq!(times.len(), 2_000, "{key:?}");
        assert!(max_per_second(times) <= 25, "{key:?}: {} in a second", max_per_second(times));
    }
}

#[tokio::test(start_paused = true)]
async fn account_limit_spans_all_endpoints() {
    let limiter = new_limiter(&["a"]);
    let started_at = Instant::now();
    let mut calls = JoinSet::new();
    for n in 0..9 * 25 {
        let (limiter, endpoint) = (Arc::clone(&limiter), Endpoint::ALL[n % 9]);
        calls.spawn(async move {
            acquire_permit(&limiter, endpoint).await;
            started_at.elapsed()
        });
    }
    let times = calls.join_all().await;
    assert!(max_per_second(&times) <= 100, "{}", max_per_second(&times));
    assert!(started_at.elapsed() <= Duration::from_secs_f64(2.25 / 0.95), "{:?}", started_at.elapsed());
    limiter.shutdown().await;
}

#[tokio::test(start_paused = true)]
async fn permits_are_granted_by_deadline_and_skip_dropped_waiters() {
    let limiter = new_limiter(&["a"]);
    let started_at = Instant::now();
    acquire_permit(&limiter, Endpoint::CreateIntent).await;
    let grant_order = Arc::new(Mutex::new(Vec::new()));
    let mut calls = JoinSet::new();
    for deadline in [None, Some(30), Some(10), Some(20)] {
        let (limiter, grant_order) = (Arc::clone(&limiter), Arc::clone(&grant_order));
        calls.spawn(async move {
            let due_at = deadline.map(|deadline| started_at + Duration::from_secs(deadline));
            limiter
                .acquire_call_permit(&account_name("a"), Endpoint::CreateIntent, due_at)
                .await
                .expect("a permit");
            grant_order.lock().expect("the order").push(deadline);
        });
    }
    let account = account_name("a");
    let dropped = limiter.acquire_call_permit(&account, Endpoint::CreateIntent, Some(started_at));
    let timed_out = tokio::time::timeout(Duration::from_millis(1), dropped).await;
    assert!(timed_out.is_err(), "the next permit is not available yet");
    assert_eq!(limiter.waiter_count("a"), 4);
    calls.join_all().await;
    assert_eq!(*grant_order.lock().expect("the order"), [Some(10), Some(20), Some(30), None]);
    assert!(started_at.elapsed() >= Duration::from_millis(120), "{:?}", started_at.elapsed());
    limiter.shutdown().await;
}

#[tokio::test(start_paused = true)]
async fn throttling_affects_only_one_account() {
    let limiter = new_limiter(&["a", "b"]);
    let time_twenty_calls = async |account: &str| {
        let started_at = Instant::now();
        for _ in 0..20 {
            limiter
                .acquire_call_permit(&account_name(account), Endpoint::ConfirmIntent, None)
                .await
                .expect("a permit");
        }
        started_at.elapsed()
    };
    let time_before_throttling = time_twenty_calls("a").await;
    limiter.on_rate_limited(&account_name("a"), Endpoint::ConfirmIntent, RateLimitScope::Endpoint, None);
    let (time_while_throttled, other_account_time) =
        (time_twenty_calls("a").await, time_twenty_calls("b").await);
    assert!(
        time_while_throttled > time_before_throttling.mul_f64(1.7),
        "{time_before_throttling:?}, then {time_while_throttled:?}"
    );
    assert!(
        other_account_time <= time_before_throttling + Duration::from_millis(40),
        "{time_before_throttling:?} before, {other_account_time:?} for the other account"
    );
    advance(Duration::from_secs(30)).await;
    let time_after_recovery = time_twenty_calls("a").await;
    assert!(
        time_after_recovery <= time_before_throttling + Duration::from_millis(40),
        "{time_before_throttling:?} before, {time_after_recovery:?} after recovery"
    );
    limiter.shutdown().await;
}

#[tokio::test(start_paused = true)]
async fn admission_refuses_payment_that_would_miss_its_deadline() {
    let limiter = new_limiter(&["a", "b"]);
    let admission = limiter.admission_control();
    let deadline = Instant::now() + Duration::from_secs(120);
    let admitted_count = (0..10_000).filter(|_| admission.try_admit("a", deadline).is_ok()).count();
    // The limiter subtracts 3 s of overhead from the deadline, and admits just under 25 payments per second
    // for the remaining 117 s.
    assert!((2_840..=2_925).contains(&admitted_count), "{admitted_count}");
    let retry_after = admission.try_admit("a", deadline).expect_err("no capacity is left");
    assert!(retry_after.0 <= Duration::from_secs(1), "{retry_after}");
    assert!(admission.try_admit("b", deadline).is_ok());
    assert!(admission.try_admit("none", deadline).is_err());
    advance(Duration::from_secs(6)).await;
    assert!(admission.try_admit("a", deadline).is_ok(), "admitted payments that never arrive expire");
    limiter.shutdown().await;
}

#[tokio::test(start_paused = true)]
async fn releasing_an_admitted_payment_frees_capacity_for_another() {
    let limiter = new_limiter(&["a", "b"]);
    let admission = limiter.admission_control();
    let deadline = Instant::now() + Duration::from_secs(10);
    let admit = |account| admission.try_admit(account, deadline).is_ok();
    assert!((0..1_000).filter(|_| admit("a")).count() > 100);
    assert!(!admit("a") && admit("b"));
    for _ in 0..3 {
        admission.release("a");
    }
    assert_eq!((0..10).filter(|_| admit("a")).count(), 3);
    // Releasing without an admitted payment has no effect.
    let idle_limiter = new_limiter(&["a"]);
    ["a", "none"].iter().for_each(|account| idle_limiter.admission_control().release(account));
    assert!(idle_limiter.admission_control().try_admit("a", deadline).is_ok());
    limiter.shutdown().await;
    idle_limiter.shutdown().await;
}

#[tokio::test(start_paused = true)]
async fn admitted_payments_meet_deadline() {
    let limiter = new_limiter(&["a"]);
    let (admission, log, started_at) = (limiter.admission_control(), PermitLog::default(), Instant::now());
    let deadline = started_at + Duration::from_secs(40);
    let mut orders = JoinSet::new();
    let mut refused_count = 0;
    // For 30 s, 40 payments per second arrive against a capacity of 25.
    for _ in 0..30 * 40 {
        sleep(Duration::from_millis(25)).await;
        if admission.try_admit("a", deadline).is_ok() {
            orders.spawn(acquire_order_permits(
                Arc::clone(&limiter),
                Arc::clone(&log),
                account_name("a"),
                deadline,
                started_at,
            ));
        } else {
            refused_count += 1;
        }
    }
    orders.join_all().await;
    limiter.shutdown().await;
    let log = log.lock().expect("the log");
    let confirmed = &log[&(account_name("a"), Endpoint::ConfirmIntent)];
    assert!(confirmed.iter().all(|at| *at <= Duration::from_secs(40)), "{:?}", confirmed.last());
    assert_eq!(refused_count + confirmed.len(), 1_200);
    assert!(confirmed.len() >= 880, "{} confirmed of about 900 possible", confirmed.len());
}

#[tokio::test(start_paused = true)]
async fn start_permit_is_granted_shortly_before_the_first_call_permit() {
    let limiter = new_limiter(&["a"]);
    let started_at = Instant::now();
    let mut orders = JoinSet::new();
    for n in 0..5_000 {
        let limiter = Arc::clone(&limiter);
        orders.spawn(async move {
            let deadline = started_at + Duration::from_secs(900) + Duration::from_millis(n);
            limiter.acquire_start_permit(&account_name("a"), Some(deadline)).await.expect("a start permit");
            // Simulate the Raft commit that records the start of the payment.
            sleep(Duration::from_millis(200)).await;
            let payment_started_at = Instant::now();
            let pay_by = payment_started_at + Duration::from_secs(120);
            for endpoint in &ORDER_ENDPOINTS[..2] {
                limiter
                    .acquire_call_permit(&account_name("a"), *endpoint, Some(pay_by))
                    .await
                    .expect("a permit");
            }
            payment_started_at.elapsed()
        });
    }
    let durations = orders.join_all().await;
    let longest = durations.iter().max().expect("orders completed");
    assert!(*longest <= Duration::from_secs(4), "a payment took {longest:?} from its start");
    let seconds = started_at.elapsed().as_secs_f64();
    assert!(seconds <= 200.0 / 0.95, "permits were left unused: {seconds} s");
    limiter.shutdown().await;
}

#[tokio::test(start_paused = true)]
async fn start_permits_expire_if_no_provider_call_follows() {
    let limiter = new_limiter(&["a"]);
    let started_at = Instant::now();
    for _ in 0..100 {
        limiter.acquire_start_permit(&account_name("a"), None).await.expect("a start permit");
    }
    let elapsed = started_at.elapsed();
    assert!(elapsed >= Duration::from_secs(5), "payments started faster than they could call: {elapsed:?}");
    assert!(elapsed <= Duration::from_secs(11), "{elapsed:?}");
    limiter.shutdown().await;
}

#[tokio::test(start_paused = true)]
async fn calls_without_deadline_are_not_starved() {
    let limiter = new_limiter(&["a"]);
    let started_at = Instant::now();
    let mut backlog = JoinSet::new();
    // Four saturated endpoints use up the account's limit.
    for n in 0..4 * 2_000 {
        let (limiter, endpoint) = (Arc::clone(&limiter), Endpoint::ALL[n % 4]);
        backlog.spawn(async move {
            let _result = limiter
                .acquire_call_permit(&account_name("a"), endpoint, Some(started_at + Duration::from_secs(60)))
                .await;
        });
    }
    tokio::task::yield_now().await;
    for endpoint in
        [Endpoint::CancelIntent, Endpoint::CancelIntent, Endpoint::GetIntent, Endpoint::CaptureIntent]
    {
        let batch_start = Instant::now();
        for _ in 0..25 {
            acquire_permit(&limiter, endpoint).await;
        }
        assert!(batch_start.elapsed() <= Duration::from_secs(3), "{endpoint:?}: {:?}", batch_start.elapsed());
    }
    assert!(limiter.waiter_count("a") > 4 * 1_000, "the account stayed saturated");
    limiter.shutdown().await;
    backlog.join_all().await;
}

#[test]
fn calls_with_and_without_deadline_have_separate_queue_limits() {
    let mut queue = CallQueue::new(&accounts(&["a"]));
    let (one_second, no_deadline) = (Duration::from_secs(1), Duration::MAX);
    let mut fill = |request, deadline| {
        (0..).find_map(|_| {
            queue.enqueue("a", request, deadline, ()).err().map(|e| (e, queue.waiter_count("a")))
        })
    };
    let (call, start) = (PermitRequest::Call(Endpoint::CancelIntent), PermitRequest::Start);
    assert_eq!(fill(call, one_second), Some((PermitError::QueueFull, 50_000)));
    assert_eq!(fill(call, no_deadline), Some((PermitError::QueueFull, 100_000)));
    assert_eq!(fill(start, one_second), Some((PermitError::QueueFull, 100_000)));
}

#[tokio::test(start_paused = true)]
async fn permit_requests_fail_on_shutdown_or_unknown_account() {
    let limiter = new_limiter(&["a"]);
    acquire_permit(&limiter, Endpoint::GetIntent).await;
    let shared_limiter = Arc::clone(&limiter);
    let waiter = tokio::spawn(async move {
        shared_limiter.acquire_call_permit(&account_name("a"), Endpoint::GetIntent, None).await
    });
    tokio::task::yield_now().await;
    limiter.shutdown().await;
    assert_eq!(waiter.await.expect("no panic"), Err(PermitError::ShutDown));
    assert_eq!(
        limiter.acquire_call_permit(&account_name("a"), Endpoint::GetIntent, None).await,
        Err(PermitError::ShutDown)
    );
    assert_eq!(limiter.waiter_count("a"), 0);
    let running_limiter = new_limiter(&["a"]);
    assert_eq!(
        running_limiter.acquire_call_permit(&account_name("x"), Endpoint::GetIntent, None).await,
        Err(PermitError::UnknownAccount)
    );
    running_limiter.shutdown().await;
}

#[tokio::test(start_paused = true)]
async fn limiter_adapts_to_lower_provider_limit() {
    let limiter = new_limiter(&["a"]);
    let started_at = Instant::now();
    let (mut accepted_times, mut refused_count) = (Vec::<Duration>::new(), 0_u32);
    // The provider accepts 10 calls per second although 25 are configured, as if another node were also
    // calling it.
    while started_at.elapsed() < Duration::from_secs(120) {
        acquire_permit(&limiter, Endpoint::ConfirmIntent).await;
        let now = started_at.elapsed();
        let recent = accepted_times.iter().rev().take_while(|at| **at + Duration::from_secs(1) > now).count();
        if recent < 10 {
            accepted_times.push(now);
        } else {
            refused_count += 1;
            limiter.on_rate_limited(
                &account_name("a"),
                Endpoint::ConfirmIntent,
                RateLimitScope::Endpoint,
                None,
            );
        }
    }
    assert!(accepted_times.len() >= 120 * 6, "{} accepted of 1,200 possible", accepted_times.len());
    assert!(refused_count <= 60, "{refused_count} refused");
    limiter.shutdown().await;
}
