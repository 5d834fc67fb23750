//! Builds commands for the queue, waitlist or draw of the benchmark fixture's first product.

use engine::access::{AccessCommand, AccessMode, JoinRequest, QueueSettings};
use engine::{BuyerId, Command, DurationMillis, limits};

use super::fixture::parse_text;

pub(crate) const PRODUCT_GROUP_ID: &str = "shoe-0";
pub(crate) const PRODUCT_ID: &str = "shoe-0.42";

/// Returns a 16-byte id.
pub(crate) fn buyer_id(number: u64) -> BuyerId {
    parse_text(&format!("{number:016}"))
}

pub(crate) fn access_command(command: AccessCommand) -> Command {
    Command::Access(Box::new(command))
}

pub(crate) fn join_command(buyer_number: u64, request: JoinRequest) -> Command {
    access_command(AccessCommand::Join(buyer_id(buyer_number), request))
}

pub(crate) fn set_access_mode_command(mode: AccessMode) -> Command {
    access_command(AccessCommand::SetMode { group: parse_text(PRODUCT_GROUP_ID), mode, force: false })
}

pub(crate) fn queue_settings(max_active: u32) -> QueueSettings {
    QueueSettings {
        max_active,
        admit_per_minute: None,
        admission_duration: DurationMillis::from_secs(300),
        opens_at: None,
        max_waiting: limits::ACCESS_ENTRIES_MAX,
        paused: false,
        message: None,
    }
}
