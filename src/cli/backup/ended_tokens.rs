//! The tokens that a restore ends.

use config::Config;
use engine::operator::{StaffRole, StaffToken};
use gateway::backend_api::OPERATOR_SHARD;
use gateway::credential_hash;
use node::backup::restore::{BackupFiles, Repeats};

use super::Error;
use crate::output;

/// Returns the backup's valid staff tokens. Fails unless the operator has another way in.
pub(super) fn find(
    config: &Config,
    backup: &BackupFiles,
    repeats: &Repeats,
) -> Result<Vec<StaffToken>, Error> {
    let state = backup.outline(OPERATOR_SHARD)?;
    let staff_tokens = Vec::from_iter(state.valid_staff_tokens().cloned());
    let revoked = Vec::from_iter(state.revoked_tokens().chain(repeats.tokens()));

    let admins = &config.auth.admin;
    let has_admin = admins.iter().any(|admin| !revoked.contains(&credential_hash(admin.token.expose())));
    let had_admin = !admins.is_empty() || staff_tokens.iter().any(|token| token.role == StaffRole::Admin);
    if had_admin && !has_admin {
        return Err(Error::Usage(
            "no admin token would work, because a restore ends the staff tokens, and `auth.tokens.admin` has none that \
             was never revoked; add a new one there on every node"
                .to_owned(),
        ));
    }
    Ok(staff_tokens)
}

pub(super) fn print(tokens: &[StaffToken]) {
    if tokens.is_empty() {
        return;
    }

    let names = Vec::from_iter(tokens.iter().map(|token| output::escape_for_terminal(&token.name)));
    output::print_line(format!(
        "these staff tokens and their sessions have ended; replace them with `flashsale token create`: {}",
        names.join(", ")
    ));
    for (_, name) in tokens.iter().zip(&names).filter(|(token, _)| token.role == StaffRole::Stock) {
        output::print_note(format_args!(
            "warning: the ERP or job that uses the token {name} cannot send stock until it has a new one"
        ));
    }
}
