//! `flashsale queue`: operates the waiting room in which buyers queue for a product group.

use std::num::NonZeroU32;

use api_model::QueueJson;
use api_model::request::{AccessModeBody, Body, QueuePatchBody};
use clap::Subcommand;
use serde_json::json;

use super::{GroupArgs, display, entries, queue_admit};
use crate::admin_client::url_path::encode_segment;
use crate::admin_client::{ApiRequest, Error, Nullable};
use crate::output;

/// Subcommands of `flashsale queue`.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Shows the public status of a queue, as buyers see it. Use `access show` to also see the settings.
    Status(GroupArgs),
    /// Lists the entries of a queue, starting with the next buyer to be admitted.
    List {
        #[command(flatten)]
        group: GroupArgs,
        #[command(flatten)]
        page: entries::ListArgs,
    },
    /// Writes all entries of a queue to stdout as CSV, an Excel workbook or JSON Lines.
    Export {
        #[command(flatten)]
        group: GroupArgs,
        #[command(flatten)]
        file: entries::ExportArgs,
    },
    /// Changes only the given settings of a queue. Buyers keep their places.
    Set {
        #[command(flatten)]
        limits: QueueLimitArgs,
        #[command(flatten)]
        group: GroupArgs,
    },
    /// Stops admitting buyers. Buyers can still join, and admitted buyers can still reserve.
    Pause(GroupArgs),
    /// Admits buyers again.
    Resume(GroupArgs),
    /// Sets or removes the public message of a queue.
    Message {
        #[command(flatten)]
        group: GroupArgs,
        /// The message, up to 1000 characters.
        #[arg(required_unless_present = "clear")]
        text: Option<String>,
        /// Remove the message.
        #[arg(long, conflicts_with = "text")]
        clear: bool,
    },
    /// Removes a waiting or admitted buyer from a queue. The buyer keeps any reservation, and can join again
    /// at the back.
    Remove {
        #[command(flatten)]
        group: GroupArgs,
        /// The buyer's id. Put `--` before an id that starts with a hyphen.
        #[arg(value_parser = catalog::buyers::parse_id)]
        buyer: String,
    },
    Admit(queue_admit::Args),
}

/// The limits of a queue. The commands `flashsale access queue` and `flashsale queue set` share them.
#[derive(Debug, clap::Args)]
pub struct QueueLimitArgs {
    /// How many buyers are admitted at the same time.
    #[arg(long, value_name = "N")]
    max_active: Option<u32>,
    /// The most buyers admitted per minute, or `off`. A new queue has no limit.
    #[arg(long, value_name = "N", value_parser = parse_admission_rate)]
    admit_per_minute: Option<Nullable<u32>>,
    /// How long an admitted buyer has to reserve, such as 300 or 5m, up to 24h. A new queue uses 5m.
    #[arg(long, value_name = "DURATION", value_parser = catalog::time::parse_seconds)]
    admission_seconds: Option<u64>,
    /// How many buyers can wait, up to 2000000. A new queue uses the maximum.
    #[arg(long, value_name = "N")]
    max_waiting: Option<u32>,
}

impl QueueLimitArgs {
    /// Omitted limits are those of the `current` queue.
    pub(super) fn into_mode_body(self, current: Option<&QueueJson>) -> AccessModeBody {
        AccessModeBody {
            max_active: self.max_active,
            admit_per_minute: self.admit_per_minute.unwrap_or(current.and_then(|it| it.admit_per_minute)),
            admission_seconds: self.admission_seconds.or(current.map(|it| it.admission_seconds)),
            max_waiting: self.max_waiting.or(current.map(|it| it.max_waiting)),
            ..AccessModeBody::default()
        }
    }

    pub(super) fn into_patch(self) -> QueuePatchBody {
        QueuePatchBody {
            max_active: self.max_active,
            admit_per_minute: self.admit_per_minute,
            admission_seconds: self.admission_seconds.map(Some),
            max_waiting: self.max_waiting.map(Some),
            ..QueuePatchBody::default()
        }
    }
}

pub(in crate::admin_client) fn parse_admission_rate(text: &str) -> Result<Nullable<u32>, &'static str> {
    if text.eq_ignore_ascii_case("off") {
        return Ok(None);
    }
    let message =
        "expected a whole number of at least 1, or off; use `queue pause` or `gate pause` to admit nobody";
    text.parse::<NonZeroU32>().map(|rate| Some(rate.get())).map_err(|_| message)
}

pub(in crate::admin_client) async fn run(command: Command) -> Result<(), Error> {
    let patch_queue_settings = async |group: GroupArgs, body: QueuePatchBody| {
        group.call_and_print(ApiRequest::patch(group.api_path("/access"), body)).await
    };
    let pausing = |paused| QueuePatchBody { paused: Some(Some(paused)), ..QueuePatchBody::default() };

    match command {
        Command::Status(group) => {
            group
                .connection
                .call_and_print(
                    ApiRequest::get(group.api_path("/queue/status")),
                    display::format_queue_status,
                )
                .await
        }
        Command::List { group, page } => page.run(group.api_path("/queue/entries"), &group.connection).await,
        Command::Export { group, file } => {
            file.run(group.api_path("/queue/entries/export"), &group.connection).await
        }
        Command::Set { limits, group } => match limits.into_patch() {
            body if body.to_json().is_empty() => {
                Err(Error::Usage("nothing to change; pass a setting, such as --max-active".to_owned()))
            }
            body => patch_queue_settings(group, body).await,
        },
        Command::Pause(group) => patch_queue_settings(group, pausing(true)).await,
        Command::Resume(group) => patch_queue_settings(group, pausing(false)).await,
        Command::Message { group, text, clear: _ } => {
            patch_queue_settings(group, QueuePatchBody { message: Some(text), ..QueuePatchBody::default() })
                .await
        }
        Command::Remove { group, buyer } => {
            let path = group.api_path(&format!("/queue/buyers/{}", encode_segment(&buyer)));
            group.connection.api_client()?.call(ApiRequest::delete(path)).await?;
            if group.connection.json {
                output::print_json(&json!({ "group": group.name, "buyer_id": buyer, "removed": true }));
            } else {
                output::print_line(format_args!("buyer {buyer} is removed from the queue of {}", group.name));
            }
            Ok(())
        }
        Command::Admit(args) => queue_admit::run(args).await,
    }
}
