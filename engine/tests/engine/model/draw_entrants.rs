//! Compares a draw's limit per mailbox and its exclusions with a simple model.

use std::collections::BTreeMap;

use engine::access::{AccessCommand, AccessListName, AccessMode, ExclusionExtension, JoinRequest};
use engine::command::{ChangeGroup, GroupChange};
use engine::sale::DrawClosing;
use engine::{Command, DurationMillis, UnixMillis};
use proptest::prelude::*;

use super::sale::{Subject, check};
use crate::fixtures::{
    START_TIME, access_command, draw_mode, parse_valid, put_product, sale_terms, set_access_mode,
};

/// Ids, and the person behind each.
const BUYERS: [(&str, u8); 10] = [
    ("email:sam@a.example", 0),
    ("email:sam+1@a.example", 0),
    ("Sam+2+3@A.example", 0),
    ("email:sam+1@b.example", 1),
    ("email:sam+2@b.example", 1),
    ("sam", 2),
    ("sam+1", 3),
    ("sam@gmail.com", 4),
    ("S.a.m+1@googlemail.com", 4),
    ("s.am@mail.a.example", 5),
];
const MINUTE: DurationMillis = DurationMillis(60_000);

#[derive(Clone, Copy, Debug)]
enum Step {
    Enter(usize),
    Withdraw(usize),
    Exclude(usize),
    /// Excludes `a.example`.
    ExcludeDomain,
    /// Also sets whether a mailbox gets only one entry.
    Postpone(bool),
    /// Postpones the draw by scheduling its group.
    Move,
    Close,
}

#[derive(Default)]
struct Model {
    /// Whether each entrant is excluded.
    entrants: BTreeMap<usize, bool>,
    has_limit: bool,
    is_domain_excluded: bool,
    is_closed: bool,
}

impl Model {
    /// Returns whether the step is accepted.
    fn apply(&mut self, step: Step) -> bool {
        match step {
            Step::Enter(buyer) if self.entrants.contains_key(&buyer) => return !self.entrants[&buyer],
            _ if self.is_closed => return false,
            Step::Enter(buyer) if self.is_domain_excluded && is_at_domain(buyer) => return false,
            Step::Enter(buyer) if self.is_mailbox_barred(buyer) => return false,
            Step::Enter(buyer) => _ = self.entrants.insert(buyer, false),
            Step::Withdraw(buyer) if self.entrants.get(&buyer) != Some(&false) => return false,
            Step::Withdraw(buyer) => _ = self.entrants.remove(&buyer),
            Step::Exclude(buyer) => {
                _ = self.entrants.entry(buyer).and_modify(|is_excluded| *is_excluded = true)
            }
            Step::ExcludeDomain => {
                self.is_domain_excluded = true;
                for (&buyer, is_excluded) in &mut self.entrants {
                    *is_excluded |= is_at_domain(buyer);
                }
            }
            Step::Postpone(has_limit) => self.has_limit = has_limit,
            Step::Move => {}
            Step::Close => self.is_closed = true,
        }
        true
    }

    fn is_mailbox_barred(&self, buyer: usize) -> bool {
        let mut entrants = self.entrants.iter();
        entrants.any(|(&other, &is_excluded)| {
            BUYERS[other].1 == BUYERS[buyer].1 && (is_excluded || self.has_limit)
        })
    }

    fn compare(&self, subject: &Subject) {
        let contents = subject.shard.draw_snapshot(&parse_valid("x")).expect("a draw").into_contents();
        let in_proof = Vec::from_iter(contents.entries.iter().map(|entry| usize::from(entry.ticket[0])));
        let entered = Vec::from_iter(self.entrants.keys().copied().filter(|buyer| !self.entrants[buyer]));

        assert_eq!(in_proof, entered);
        assert_eq!(contents.view.entry_count as usize, entered.len());
        assert_eq!(contents.view.extension.excluded_count as usize, self.entrants.len() - entered.len());
    }
}

fn is_at_domain(buyer: usize) -> bool {
    matches!(BUYERS[buyer].1, 0 | 5)
}

fn set_draw(closes_at: UnixMillis, has_limit: bool) -> Command {
    let AccessMode::Draw(mut settings) = draw_mode(closes_at) else { unreachable!() };
    settings.extension.one_entry_per_mailbox = has_limit;
    set_access_mode("x", AccessMode::Draw(settings))
}

fn move_draw(closes_at: UnixMillis) -> Command {
    let AccessMode::Draw(settings) = draw_mode(closes_at) else { unreachable!() };
    let mut command = ChangeGroup::new(parse_valid("x"), GroupChange::default());
    command.extension.draw = Some(Box::new(DrawClosing { closes_at, beacon_round: settings.beacon_round }));
    Command::ChangeGroup(command)
}

fn open_draw(closes_at: UnixMillis) -> Subject {
    let mut subject = Subject::new();
    subject.send(put_product("x", sale_terms(1, 1))).expect("accepted");
    subject.send(set_draw(closes_at, false)).expect("accepted");
    subject
}

fn exclude(buyer: usize) -> AccessCommand {
    AccessCommand::ExcludeEntrants {
        group: parse_valid("x"),
        extension: Default::default(),
        buyers: vec![parse_valid(BUYERS[buyer].0)],
    }
}

#[test]
fn mailboxes_and_exclusions_match_model() {
    let step = prop_oneof![
        24 => (0..BUYERS.len()).prop_map(Step::Enter),
        12 => (0..BUYERS.len()).prop_map(Step::Withdraw),
        5 => (0..BUYERS.len()).prop_map(Step::Exclude),
        6 => any::<bool>().prop_map(Step::Postpone),
        4 => Just(Step::Move),
        1 => Just(Step::ExcludeDomain),
        1 => Just(Step::Close),
    ];
    check(step, |steps| {
        let mut closes_at = START_TIME.after(MINUTE);
        let mut subject = open_draw(closes_at);
        let mut model = Model::default();

        for (step, reloads) in steps {
            let is_accepted = model.apply(step);
            let command = match step {
                Step::Enter(buyer) => {
                    let ticket = [u8::try_from(buyer).expect("few buyers"); 32];
                    let request = JoinRequest::Draw { product: parse_valid("x"), quantity: 1, ticket };
                    access_command(AccessCommand::Join(parse_valid(BUYERS[buyer].0), request))
                }
                Step::Withdraw(buyer) => {
                    let list = AccessListName::Draw(parse_valid("x"));
                    access_command(AccessCommand::Leave(parse_valid(BUYERS[buyer].0), list))
                }
                Step::Exclude(buyer) => access_command(exclude(buyer)),
                Step::ExcludeDomain => access_command(AccessCommand::ExcludeEntrants {
                    group: parse_valid("x"),
                    extension: ExclusionExtension { domains: vec!["a.example".to_owned()] },
                    buyers: Vec::new(),
                }),
                // This would ask for another draw.
                Step::Postpone(_) if model.is_closed => continue,
                Step::Postpone(has_limit) => {
                    closes_at = closes_at.after(MINUTE);
                    set_draw(closes_at, has_limit)
                }
                Step::Move if model.is_closed => move_draw(closes_at.after(MINUTE)),
                Step::Move => {
                    closes_at = closes_at.after(MINUTE);
                    move_draw(closes_at)
                }
                Step::Close => {
                    subject.now = closes_at;
                    continue;
                }
            };

            assert_eq!(subject.send(command).is_ok(), is_accepted, "{step:?}");
            subject.end_step(reloads);
            model.compare(&subject);
        }
    });
}

#[test]
fn lagging_log_time_allows_no_late_exclusion_or_move() {
    let closes_at = START_TIME.after(MINUTE);
    let shard = open_draw(closes_at).shard;
    for command in [access_command(exclude(0)), move_draw(closes_at.after(MINUTE))] {
        assert!(shard.check_draw_change(&command, START_TIME).is_ok());
        assert!(shard.check_draw_change(&command, closes_at).is_err());
    }
}
