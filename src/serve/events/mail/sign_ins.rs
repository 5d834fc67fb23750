//! Mails the codes of sign-ins, and keeps this node's verifier of their tokens current.
//!
//! Sign-ins are not events, because the journal would keep the addresses of people who never bought.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use engine::limits::SIGN_IN_LIFETIME;
use engine::sign_in::{SIGN_IN_SHARD, SignInCommand, SignInMail, SignInOutcome};
use engine::{Command, Query, ShardResponse, SignInId};
use futures_util::future::join_all;
use gateway::SignInTokens;
use node::Node;
use node::shard::request::ShardOp;
use sinks::mail::{Kind, SendError};
use tokio::time::{Instant, sleep};
use tracing::warn;

use super::compose::Composer;
use super::mailer::Mailer;
use super::now;

const POLL_INTERVAL: Duration = Duration::from_millis(50);
const RETRY_DELAY: Duration = Duration::from_secs(2);
/// The delays after refusals that may concern only the address, such as a 451.
const REFUSAL_DELAYS: [Duration; 3] =
    [Duration::from_secs(2), Duration::from_secs(10), Duration::from_secs(60)];
const REFUSED_MAX: usize = 1_000;
const REVOCATION_POLL_INTERVAL: Duration = Duration::from_millis(500);
const COMMIT_TIMEOUT: Duration = Duration::from_secs(5);

pub(super) async fn follow_revocations(node: Arc<Node>, tokens: SignInTokens) {
    let mut interval = POLL_INTERVAL;
    loop {
        if let Some(Ok(ShardResponse::SignIn(outcome))) =
            node.local_query(SIGN_IN_SHARD, Query::SignInRevocation).await
            && let SignInOutcome::Revoked { until } = *outcome
            && let Some(key) = node.derive_key(SIGN_IN_SHARD, "sign-in tokens")
        {
            tokens.update(&key, until);
            interval = REVOCATION_POLL_INTERVAL;
        }
        sleep(interval).await;
    }
}

pub(super) async fn send_codes(node: Arc<Node>, composer: Arc<Composer>, mailer: Arc<Mailer>) {
    // Mailed, but not recorded yet.
    let mut mailed = Vec::new();
    // The number of refusals, and the time of the next try.
    let mut refused = HashMap::<SignInId, (usize, Instant)>::new();
    let mut is_failing = false;
    loop {
        if !node.watch_leader_info(SIGN_IN_SHARD).is_some_and(|info| info.borrow().is_some()) {
            mailed.clear();
            sleep(POLL_INTERVAL).await;
            continue;
        }
        if !mailed.is_empty() {
            let command =
                ShardOp::Command(Command::SignIn(Box::new(SignInCommand::Mailed(mailed.clone()))), None);
            if node.request(SIGN_IN_SHARD, command, Instant::now() + COMMIT_TIMEOUT).await.is_err() {
                sleep(POLL_INTERVAL).await;
                continue;
            }
            mailed.clear();
        }
        refused.retain(|_, (_, due_at)| due_at.elapsed().as_millis() < SIGN_IN_LIFETIME.0.into());
        let (limit, skipped_max) = (4 * mailer.connections, refused.len());
        let pending = node
            .inspect_shard(SIGN_IN_SHARD, move |shard| shard.unmailed_sign_ins(now(), limit + skipped_max));
        let mut pending = pending.await.unwrap_or_default();
        pending
            .retain(|mail| refused.get(&mail.request.id).is_none_or(|&(_, due_at)| due_at <= Instant::now()));
        let sends: Vec<_> =
            pending.iter().take(limit).map(|mail| send_code(&node, &composer, &mailer, mail)).collect();
        let mut outage = None;
        for (id, result) in join_all(sends).await {
            let refusals = refused.remove(&id).map_or(0, |(count, _)| count);
            match (result, REFUSAL_DELAYS.get(refusals).filter(|_| refused.len() < REFUSED_MAX)) {
                (Ok(()), _) => mailed.push(id),
                (Err(SendError::Outage(cause)), _) => outage = Some(cause),
                (Err(_), Some(&delay)) => drop(refused.insert(id, (refusals + 1, Instant::now() + delay))),
                (Err(error), None) => {
                    mailer.give_up(Kind::SignIn, &error.to_string());
                    mailed.push(id);
                }
            }
        }
        if let Some(cause) = outage {
            if !std::mem::replace(&mut is_failing, true) {
                warn!(cause, "cannot send sign-in mail; retrying");
            }
            sleep(RETRY_DELAY).await;
        } else if pending.is_empty() {
            sleep(POLL_INTERVAL).await;
        } else {
            is_failing = false;
        }
    }
}

async fn send_code(
    node: &Node,
    composer: &Composer,
    mailer: &Mailer,
    mail: &SignInMail,
) -> (SignInId, Result<(), SendError>) {
    match composer.sign_in(node, mail).await {
        Some(letter) => (mail.request.id, mailer.send(&letter).await),
        None => (mail.request.id, Ok(())),
    }
}
