//! Lets people buy under their `sub`, their address and changed addresses, and compares the ids with a simple model.

use std::collections::{BTreeMap, BTreeSet};

use engine::account::Account;
use engine::limits::ACCOUNT_LINK_RETENTION;
use engine::{
    BuyerId, Command, ConflictingStatus, DurationMillis, PaymentMode, Query, Refusal, SaleTerms,
    ShardResponse, UnixMillis,
};
use proptest::prelude::*;

use super::sale::{Subject, check};
use crate::fixtures::*;

/// Each of three people has a `sub`, which is id 0, and two addresses.
#[derive(Clone, Debug)]
enum Step {
    Link { person: u8, address: u8, prefers_email: bool },
    Buy { person: u8, id: u8 },
    Erase { person: u8, id: u8 },
    WaitDays(u64),
}

struct Link {
    /// The newest is last.
    addresses: Vec<u8>,
    id: u8,
    kept_until: UnixMillis,
}

fn buyer(person: u8, id: u8) -> BuyerId {
    parse_valid(&if id == 0 { format!("sub-{person}") } else { format!("email:{person}@{id}.example") })
}

#[test]
fn account_links_match_model() {
    let step = prop_oneof![
        6 => (0..3_u8, 1..3_u8, any::<bool>())
            .prop_map(|(person, address, prefers_email)| Step::Link { person, address, prefers_email }),
        5 => (0..3_u8, 0..3_u8).prop_map(|(person, id)| Step::Buy { person, id }),
        3 => (0..3_u8, 0..3_u8).prop_map(|(person, id)| Step::Erase { person, id }),
        2 => (1..9_u64).prop_map(Step::WaitDays),
    ];
    check(step, run);
}

fn run(steps: Vec<(Step, bool)>) {
    let mut subject = Subject::new();
    let terms = SaleTerms { price: usd(0), payment_mode: PaymentMode::None, ..sale_terms(1_000, 1) };
    subject.send(put_product("x", terms)).expect("accepted");
    let mut links = BTreeMap::<u8, Link>::new();
    let mut owners = BTreeSet::<(u8, u8)>::new();

    for (number, (step, reloads)) in (1..).zip(steps) {
        let kept_until = subject.now.after(ACCOUNT_LINK_RETENTION);
        match step {
            Step::Link { person, address, prefers_email } => {
                let account = Box::new(Account {
                    group: parse_valid("x"),
                    subject: buyer(person, 0),
                    email: buyer(person, address),
                    uses_email: prefers_email,
                });
                let owned = [0, address].into_iter().find(|&id| owners.contains(&(person, id)));
                let preferred = if prefers_email { address } else { 0 };
                let (linked, addresses) = links.remove(&person).map(|it| (it.id, it.addresses)).unzip();
                let kept = linked.filter(|&id| id != 0 && owners.contains(&(person, id)));
                let id = kept
                    .or(owned)
                    .or(linked.map(|id| if id == 0 { 0 } else { address }))
                    .unwrap_or(preferred);
                let others = addresses.into_iter().flatten().filter(|&it| it != address);
                links.insert(person, Link { addresses: others.chain([address]).collect(), id, kept_until });

                let read = subject.shard.query(&Query::Account(account.clone()));
                for response in [read, subject.send(Command::LinkAccount(account))] {
                    let Ok(ShardResponse::Account(link)) = response else { panic!("{response:?}") };
                    assert_eq!(*link.account.buyer(), buyer(person, id));
                }
            }
            Step::Buy { person, id } => {
                let is_unused = links.get(&person).is_some_and(|link| {
                    let ids = [&[0], &link.addresses[..]].concat();
                    let has_units = ids.iter().any(|&id| owners.contains(&(person, id)));
                    ids.contains(&id) && (has_units || (id == 0 && link.id != 0))
                });
                match subject.send(Command::Reserve(reserve_one_unit(number, "x", &buyer(person, id)))) {
                    Ok(_) => assert!(!is_unused && owners.insert((person, id))),
                    Err(Refusal::LimitReached { .. }) => assert!(owners.contains(&(person, id))),
                    Err(Refusal::Conflict(ConflictingStatus::OtherBuyerId)) => assert!(is_unused),
                    Err(refusal) => panic!("{refusal:?}"),
                }
            }
            Step::Erase { person, id } => {
                subject.send(Command::ForceEraseBuyer(buyer(person, id))).expect("accepted");
                owners.remove(&(person, id));
                links.retain(|&other, link| other != person || (id != 0 && !link.addresses.contains(&id)));
            }
            Step::WaitDays(days) => {
                subject.now = subject.now.after(DurationMillis::from_secs(days * 86_400));
                apply(&mut subject.shard, subject.now, []);
                links.retain(|&person, link| {
                    let is_due = link.kept_until <= subject.now;
                    if is_due {
                        link.kept_until = subject.now.after(ACCOUNT_LINK_RETENTION);
                    }
                    !is_due || owners.contains(&(person, link.id))
                });
            }
        }

        for person in 0..3 {
            let expected = links.get(&person).map(|link| buyer(person, *link.addresses.last().expect("one")));
            assert_eq!(subject.shard.linked_email("x", &buyer(person, 0)), expected);
        }
        subject.end_step(reloads);
    }
}
