//! Commands for the queue, waitlist or draw (lottery) of the shop's first product.

use engine::access::{AccessCommand, JoinRequest, Mode, QueueSettings};
use engine::{BuyerId, Command, LogDuration, limits};

use super::shop::text;

pub(crate) const GROUP: &str = "shoe-0";
pub(crate) const PRODUCT: &str = "shoe-0.42";

/// Returns a 16-byte id.
pub(crate) fn buyer(number: u64) -> BuyerId {
    text(&format!("{number:016}"))
}

pub(crate) fn access(command: AccessCommand) -> Command {
    Command::Access(Box::new(command))
}

pub(crate) fn join(number: u64, request: JoinRequest) -> Command {
    access(AccessCommand::Join(buyer(number), request))
}

pub(crate) fn set_mode(mode: Mode) -> Command {
    access(AccessCommand::SetMode { group: text(GROUP), mode, force: false })
}

pub(crate) fn queue_settings(max_active: u32) -> QueueSettings {
    QueueSettings {
        max_active,
        admit_per_minute: None,
        admission: LogDuration::from_secs(300),
        opens_at: None,
        max_waiting: limits::LIST_ENTRIES_MAX,
        paused: false,
        message: None,
    }
}
