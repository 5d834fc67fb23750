//! The script steps that write and read archive files, as a node does. These files hold the orders of
//! finished sales.

use std::collections::BTreeMap;

use engine::archive::{ArchivedOrder, RestoreOrder};
use engine::{Command, LogTime, OrderId, Shard};

use super::words::Words;
use super::{names, print};
use crate::archive_files::ArchiveFiles;

#[derive(Default)]
pub(crate) struct Archiver {
    files: ArchiveFiles,
    /// The orders of each file that the last `plan` step proposed to write.
    plan: Vec<Vec<ArchivedOrder>>,
    /// The latest location of each order that was ever archived.
    locations: BTreeMap<OrderId, RestoreOrder>,
}

impl Archiver {
    /// Plans the archive files for the products that were archived by the time `archived_by`. Returns one
    /// line of output per file.
    pub(crate) fn plan(&mut self, shard: &Shard, archived_by: LogTime) -> Vec<String> {
        self.plan = shard.snapshot().into_archive_files(archived_by).collect();
        assert!(self.plan.is_empty() || shard.has_finished_sales(archived_by), "the node would not plan");
        let describe = |(number, orders): (u8, &Vec<ArchivedOrder>)| {
            let names: Vec<_> = orders.iter().map(|order| names::order_name(order.id())).collect();
            format!("part {number}: {}", names.join(" "))
        };
        or_else((1..).zip(&self.plan).map(describe).collect(), "nothing to archive")
    }

    /// Parses an `archive-orders`, `restore` or `rewrite` step.
    pub(crate) fn command(&mut self, verb: &str, words: &mut Words<'_>, shard: &Shard) -> Command {
        let generation = shard.archive().generation();
        match verb {
            "archive-orders" => {
                let orders = &self.plan[words.parse::<usize>("a part of the plan") - 1];
                self.files.write(parse_version(words).unwrap_or(generation), orders)
            }
            "restore" => {
                self.locations.extend(self.files.entries(shard).into_iter().map(|at| (at.order.id(), at)));
                let mut command = self.locations[&words.order()].clone();
                command.file.version = parse_version(words).unwrap_or(command.file.version);
                Command::RestoreOrder(Box::new(command))
            }
            _ => {
                let file = words.read("a file", |word| shard.archive().file(word.parse().ok()?));
                self.files.rewrite(file, parse_version(words).unwrap_or(generation))
            }
        }
    }

    /// Formats the manifest, then the archived orders with their refunds.
    pub(crate) fn describe(&self, shard: &Shard) -> Vec<String> {
        let mut lines = vec![format!("generation {}", shard.archive().generation())];
        lines.extend(shard.archive().files().map(|file| {
            let (id, count) = (file.id, file.totals.order_count(None));
            format!(
                "file {} version {}: {count} of {} orders of {}, restored positions {:?}",
                id.number, id.version, file.len, file.product, file.restored
            )
        }));
        for order in self.files.read(shard) {
            lines.push(print::order(&order.view()));
            lines.extend(order.refund_views().iter().map(print::refund));
        }
        lines
    }
}

fn parse_version(words: &mut Words<'_>) -> Option<u64> {
    let mut version = None;
    while let Some(word) = words.next() {
        match word {
            "version" => version = Some(words.parse("a number")),
            _ => words.option(word),
        }
    }
    version
}

/// Returns `lines`, or the line `fallback` if there are none.
pub(crate) fn or_else(lines: Vec<String>, fallback: &str) -> Vec<String> {
    if lines.is_empty() { vec![fallback.into()] } else { lines }
}
