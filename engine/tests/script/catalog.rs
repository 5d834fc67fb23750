//! Parses the steps that change a group, or a product's status or stock under a precondition.

use engine::command::{ChangeGroup, ChangeStatus, ChangeStock, GroupChange, StatusChange, StockChange};
use engine::{Command, Metadata};

use super::names;
use super::words::Words;

pub(super) fn metadata(words: &mut Words<'_>) -> Metadata {
    words.read("key=value", |word| {
        let (key, value) = word.split_once('=')?;
        Metadata::new([(key.to_owned(), value.to_owned())].into()).ok()
    })
}

pub(super) fn status(words: &mut Words<'_>) -> Command {
    let product = words.parse("a product");
    let change = match (words.next(), words.next()) {
        (Some("pause"), Some("if-revision")) => StatusChange::Pause,
        (Some("resume"), Some("if-revision")) => StatusChange::Resume,
        (Some("archive"), Some("if-revision")) => StatusChange::Archive,
        _ => words.fail("pause, resume or archive, then if-revision"),
    };
    Command::ChangeStatus(ChangeStatus { product, change, if_revision: words.parse("a number") })
}

pub(super) fn group(words: &mut Words<'_>, mut on_other_word: impl FnMut(&str, &mut Words<'_>)) -> Command {
    let (group, mut change) = (words.parse("a group"), GroupChange::default());
    while let Some(word) = words.next() {
        match word {
            "pause" | "resume" => change.paused = Some(word == "pause"),
            "opens" => change.opens_at = Some(words.time()),
            "closes" => change.closes_at = Some(Some(words.time())),
            "never-closes" => change.closes_at = Some(None),
            _ => on_other_word(word, words),
        }
    }
    Command::ChangeGroup(ChangeGroup { group, change })
}

pub(super) fn stock(words: &mut Words<'_>, mut on_other_word: impl FnMut(&str, &mut Words<'_>)) -> Command {
    let mut command = ChangeStock {
        id: names::adjustment("a1").expect("a name"),
        product: words.parse("a product"),
        change: StockChange::Delta(0),
        reason: "sync".parse().expect("a reason"),
        expected_sold: None,
        if_revision: None,
    };
    while let Some(word) = words.next() {
        match word {
            "by" => command.change = StockChange::Delta(words.parse("units")),
            "total" => command.change = StockChange::Total(words.parse("units")),
            "on-hand" => command.change = StockChange::OnHand(words.parse("units")),
            "if-sold" => command.expected_sold = Some(words.parse("units")),
            "if-revision" => command.if_revision = Some(words.parse("a number")),
            "as" => command.id = words.read("a name like a1", names::adjustment),
            _ => on_other_word(word, words),
        }
    }
    Command::ChangeStock(Box::new(command))
}
