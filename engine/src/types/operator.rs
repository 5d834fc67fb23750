//! The record of operators' changes, and their credentials.

use bincode::de::Decoder;
use bincode::de::read::Reader;
use bincode::error::DecodeError;
use bincode::{Decode, Encode};

use super::command::Command;
use super::id::ActivityId;
use super::money::Money;
use super::text::ActivityText;
use super::time::UnixMillis;

/// A change by an operator. It never has a buyer's id or data, so an erasure need not change it.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Activity {
    /// Also gives the time. A request that changes several shards has the same id on each.
    pub id: ActivityId,
    /// The name of the operator's token.
    pub operator: ActivityText,
    pub action: ActivityText,
    pub summary: ActivityText,
    pub object: Option<ActivityText>,
    pub detail: Option<ActivityText>,
    /// The amount of a refund. The shard fills it in.
    pub amount: Option<Money>,
}

/// A command, and the activity to record if it succeeds.
#[derive(Clone, Debug, PartialEq, Eq, Encode)]
pub struct RecordedCommand {
    pub activity: Activity,
    pub command: Command,
}

/// The encoding of [`Command::Recorded`] starts with this byte.
const RECORDED_TAG: u8 = 52;
/// A byte from this one on starts a longer encoding of an integer, which no encoder uses for a tag.
const LONG_INTEGER_TAG: u8 = 251;

/// Written by hand to reject nesting, with which a short input could exhaust the stack.
impl<C> Decode<C> for RecordedCommand {
    fn decode<D: Decoder<Context = C>>(decoder: &mut D) -> Result<RecordedCommand, DecodeError> {
        let activity = Activity::decode(decoder)?;
        if let Some([RECORDED_TAG | LONG_INTEGER_TAG..]) = decoder.reader().peek_read(1) {
            return Err(DecodeError::Other("nested recorded command"));
        }
        Ok(RecordedCommand { activity, command: Command::decode(decoder)? })
    }
}

bincode::impl_borrow_decode!(RecordedCommand);

impl Command {
    /// Returns the command without its [`Activity`].
    #[inline]
    pub fn unrecorded(&self) -> &Command {
        if let Command::Recorded(recorded) = self { &recorded.command } else { self }
    }
}

/// Selects a page of the activity log, newest first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct ActivityQuery {
    pub operator: Option<ActivityText>,
    pub object: Option<ActivityText>,
    pub after: Option<ActivityId>,
    pub limit: u8,
}

/// Identifies a token or a session without revealing it.
pub type CredentialHash = [u8; 16];

#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Revocation {
    pub credential: CredentialHash,
    pub revoked_at: UnixMillis,
    /// When a session would have ended anyway. A token never does.
    pub expires_at: Option<UnixMillis>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub enum StaffRole {
    Viewer,
    Support,
    Admin,
    Stock,
}

/// A token that was created through the API. These fields are not enough to use it, or to forge its sessions.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct StaffToken {
    pub name: ActivityText,
    pub role: StaffRole,
    pub credential: CredentialHash,
    /// The hash of a value that only the token's holder can derive. Its sessions' cookies have that value.
    pub session_proof: CredentialHash,
    pub session_key: [u8; 16],
    pub created_by: ActivityText,
    pub created_at: UnixMillis,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::codec;

    #[test]
    fn nested_recorded_command_does_not_decode() {
        let text = || ActivityText::new("x").expect("valid text");
        let (id, operator, action, summary) = (ActivityId::default(), text(), text(), text());
        let activity = Activity { id, operator, action, summary, object: None, detail: None, amount: None };
        let record =
            |command| Command::Recorded(Box::new(RecordedCommand { activity: activity.clone(), command }));
        let once = record(Command::ResumeShard);
        assert_eq!(codec::decode(&codec::encode(&once)), Ok(once.clone()));
        assert!(codec::decode::<Command>(&codec::encode(&record(once))).is_err());
    }
}
