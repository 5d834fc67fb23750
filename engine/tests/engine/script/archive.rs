//! The steps of the engine's test scripts that write and read archive files, as a node does. These files hold
//! the orders of finished sales.

use std::collections::BTreeMap;

use engine::archive::{ArchivedOrder, RestoreOrder};
use engine::{Command, OrderId, Shard, UnixMillis};

use super::tokenizer::Tokenizer;
use super::{after_sale, id_names, print};
use crate::archive_files::FakeArchiveFiles;

#[derive(Default)]
pub(crate) struct ArchiveStepRunner {
    files: FakeArchiveFiles,
    /// The orders of each file that the last `plan` step proposed to write.
    planned_files: Vec<Vec<ArchivedOrder>>,
    /// The latest location of each order that was ever archived.
    restore_commands_by_order: BTreeMap<OrderId, RestoreOrder>,
}

impl ArchiveStepRunner {
    /// Groups the orders of finished sales into files, without writing them. A sale counts as finished if its
    /// product got the status "archived" at or before `archived_by`. Returns one line of output per file.
    pub(crate) fn plan_files(&mut self, shard: &Shard, archived_by: UnixMillis) -> Vec<String> {
        self.planned_files = shard.snapshot().into_archive_files(archived_by).collect();
        assert!(
            self.planned_files.is_empty() || shard.has_orders_of_finished_sales(archived_by),
            "the node would not plan"
        );
        let describe_file = |(number, orders): (u8, &Vec<ArchivedOrder>)| {
            let names: Vec<_> = orders.iter().map(|order| id_names::order_name(order.id())).collect();
            format!("part {number}: {}", names.join(" "))
        };
        lines_or_fallback((1..).zip(&self.planned_files).map(describe_file).collect(), "nothing to archive")
    }

    /// Parses an `archive-orders`, `restore` or `rewrite` step.
    pub(crate) fn parse_command(
        &mut self,
        step_name: &str,
        words: &mut Tokenizer<'_>,
        shard: &Shard,
    ) -> Command {
        let generation = shard.archive_manifest().generation();
        match step_name {
            "archive-orders" => {
                let orders = &self.planned_files[words.parse::<usize>("a part of the plan") - 1];
                self.files.write(parse_version(words).unwrap_or(generation), orders)
            }
            "restore" => {
                self.restore_commands_by_order.extend(
                    self.files.restore_commands(shard).into_iter().map(|entry| (entry.order.id(), entry)),
                );
                let mut command = self.restore_commands_by_order[&words.parse_order_id()].clone();
                command.file.version = parse_version(words).unwrap_or(command.file.version);
                Command::RestoreOrder(Box::new(command))
            }
            _ => {
                let file =
                    words.parse_with("a file", |word| shard.archive_manifest().file(word.parse().ok()?));
                self.files.rewrite(file, parse_version(words).unwrap_or(generation))
            }
        }
    }

    /// Formats the shard's list of archive files, then the archived orders with their refunds.
    pub(crate) fn describe_archive(&self, shard: &Shard) -> Vec<String> {
        let mut lines = vec![format!("generation {}", shard.archive_manifest().generation())];
        lines.extend(shard.archive_manifest().files().map(|file| {
            let (id, count) = (file.id, file.totals.order_count(None));
            format!(
                "file {} version {}: {count} of {} orders of {}, restored positions {:?}",
                id.number, id.version, file.position_count, file.product, file.restored_positions
            )
        }));
        for order in self.files.redacted_orders(shard) {
            lines.push(print::format_order(&order.view()));
            lines.extend(order.refund_views().iter().map(print::format_refund));
            lines.extend(order.activity().iter().map(after_sale::format_activity));
        }
        lines
    }
}

fn parse_version(words: &mut Tokenizer<'_>) -> Option<u64> {
    let mut version = None;
    while let Some(word) = words.next_word() {
        match word {
            "version" => version = Some(words.parse("a number")),
            _ => words.parse_option(word),
        }
    }
    version
}

/// Returns `lines`, or the line `fallback` if there are none.
pub(crate) fn lines_or_fallback(lines: Vec<String>, fallback: &str) -> Vec<String> {
    if lines.is_empty() { vec![fallback.into()] } else { lines }
}
