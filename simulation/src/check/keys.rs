//! Checks I7 for idempotency keys.
//!
//! A key has at most one effect and one successful response. A different body under the same key is refused
//! without effect. Once a request is refused, no earlier request with the same key and body may be granted.

use std::collections::{BTreeMap, BTreeSet};

use engine::{Command, Refusal, ShardId};
use raft::shard::request::Ask;

use super::attempt;
use super::history::Sent;
use super::mark::Mark;
use super::watch::Watch;

/// Returns the violations among requests that have an idempotency key.
pub(super) fn violations(sends: &[Sent], watch: &Watch) -> Vec<String> {
    let mut by_scope: BTreeMap<(ShardId, String), Vec<&Sent>> = BTreeMap::new();
    for send in sends {
        if let Some(scope) = send.scope() {
            let name = format!("{} {} {}", scope.principal, scope.route, scope.key);
            by_scope.entry((send.shard, name)).or_default().push(send);
        }
    }
    let of_key = |((shard, name), sends): (&(ShardId, String), &Vec<&Sent>)| {
        let told = violations_of(sends, &watch.course(*shard).marks);
        told.into_iter().map(|what| format!("I7: key {name} {what}")).collect::<Vec<_>>()
    };
    by_scope.iter().flat_map(of_key).collect()
}

fn violations_of(sends: &[&Sent], marks: &BTreeMap<Mark, u64>) -> Vec<String> {
    let mut violations = Vec::new();
    let is_granted = |send: &&&Sent| own(send).is_some_and(|mark| marks.contains_key(&mark));
    let granted: Vec<&&Sent> = sends.iter().filter(is_granted).collect();
    let done: BTreeSet<Mark> = granted.iter().filter_map(|send| own(send)).collect();
    if done.len() > 1 {
        violations.push(format!("caused several writes: {done:?}"));
    }
    let told: BTreeSet<Mark> = sends.iter().filter_map(|send| send.mark()).collect();
    if told.len() > 1 {
        violations.push(format!("was acknowledged with different writes: {told:?}"));
    }
    for granted in granted {
        violations.extend(sends.iter().filter_map(|send| contradiction(send, granted)));
    }
    let bodies: BTreeSet<String> = sends.iter().map(|send| body(send)).collect();
    if bodies.len() == 1 && sends.iter().any(|send| send.refusal() == Some(&Refusal::KeyReused)) {
        violations.push(format!("was refused as reused, but all its requests had the same body: {bodies:?}"));
    }
    violations
}

/// Checks a request against the granted request with the same key.
fn contradiction(send: &Sent, granted: &Sent) -> Option<String> {
    let is_same = body(send) == body(granted);
    if !is_same && send.mark().is_some() {
        return Some(format!(
            "acknowledged {:?} for request {}, but was granted for request {}",
            send.mark(),
            body(send),
            body(granted)
        ));
    }
    let refusal = send.refusal().filter(|refusal| **refusal != Refusal::KeyReused)?;
    (is_same && send.reached() > granted.reached()).then(|| {
        format!(
            "was granted for the request that arrived at {:?}, although the later one at {:?} was refused: \
             {refusal:?}",
            granted.reached(),
            send.reached()
        )
    })
}

/// Returns the write that this request would cause. Its id distinguishes the request from others with the
/// same key.
pub(super) fn own(send: &Sent) -> Option<Mark> {
    match &send.ask {
        Ask::Command(Command::AdjustStock(adjust), _) => Some(Mark::Adjusted(adjust.id)),
        Ask::Command(Command::ChangeStock(change), _) => Some(Mark::Adjusted(change.id)),
        Ask::Command(Command::Refund(refund), _) => Some(Mark::Refunded(refund.id)),
        ask => attempt::asked(ask).map(|reserve| Mark::Reserved(reserve.reservation)),
    }
}

/// Describes the request's body, without the ids that differ between retries.
fn body(send: &Sent) -> String {
    match &send.ask {
        Ask::Command(Command::AdjustStock(adjust), _) => format!("{} of {}", adjust.delta, adjust.product),
        Ask::Command(Command::Refund(refund), _) => {
            format!("{:?} of {}, restocked: {}", refund.amount, refund.order, refund.restock)
        }
        Ask::Command(Command::Pay(pay), _) => format!("{} by {:?}", pay.reservation, pay.means),
        Ask::Command(Command::Purchase(purchase), _) => {
            let reserve = &purchase.reserve;
            format!("{} of {} by {:?}", reserve.quantity, reserve.product, purchase.means)
        }
        ask => attempt::asked(ask)
            .map_or_else(String::new, |reserve| format!("{} of {}", reserve.quantity, reserve.product)),
    }
}
