//! Runs the golden-file tests in `scripts/`. Each script lists shard commands and their expected output.
//!
//! `scripts/README.md` describes the syntax. After an intended change, regenerate the output with
//! `UPDATE_SCRIPTS=1 cargo test --workspace --test engine scripts::` and review the diff.

use std::path::{Path, PathBuf};

use crate::script::{self, ScriptSession};

#[test]
fn scripts_match_expected_output() {
    let should_update = std::env::var_os("UPDATE_SCRIPTS").is_some();
    let mut mismatches = Vec::new();
    for path in script_paths() {
        let text = std::fs::read_to_string(&path).expect("failed to read the script");
        let actual = script::run(&path, &text, ScriptSession::new());
        if actual == text {
            continue;
        }
        if should_update {
            std::fs::write(&path, actual).expect("failed to write the script");
        } else {
            mismatches.push(format!("{}\n{}", path.display(), script::diff(&text, &actual)));
        }
    }
    assert!(
        mismatches.is_empty(),
        "{} scripts differ from their expected output:\n{}",
        mismatches.len(),
        mismatches.join("\n")
    );
}

/// Reloading the shard from its own snapshot before every step must not change the output.
#[test]
fn snapshot_reloads_do_not_change_script_output() {
    for path in script_paths() {
        let text = std::fs::read_to_string(&path).expect("failed to read the script");
        let output_without_reloads = script::run(&path, &text, ScriptSession::new());
        let output_with_reloads = script::run(&path, &text, ScriptSession::with_reloads());
        assert!(
            output_without_reloads == output_with_reloads,
            "{}\n{}",
            path.display(),
            script::diff(&output_without_reloads, &output_with_reloads)
        );
    }
}

/// Prefixes of the refusal messages that must appear in the scripts. Four refusals are impractical to
/// script: an invariant violation, and too many products, revocations or stored positions in the payment provider's
/// event lists. `engine/limits.rs`, `engine/after_sale.rs` and the unit tests of the `shard` module cover those.
const REQUIRED_REFUSALS: &[&str] = &[
    "not ready",
    "too late",
    "too many keys",
    "invalid, the quantity takes",
    "invalid, stock",
    "invalid, price",
    "invalid, max per buyer",
    "invalid, max per buyer in group",
    "invalid, hold seconds",
    "invalid, closes at",
    "invalid, lanes",
    "invalid, delta",
    "invalid, the amount takes",
    "invalid, currency",
    "invalid, restock",
    "invalid, state machine version",
    "invalid, payment method",
    "invalid, consumers",
    "invalid, sequence",
    "invalid, charges",
    "invalid, the total would be",
    "invalid, the latest deadline is",
    "invalid, metadata",
    "invalid, the buyer has",
    "invalid, buyer",
    "not found",
    "edit forbidden",
    "amount mismatch",
    "key reused",
    "revision mismatch",
    "sold mismatch",
    "invalid, total",
    "sale not started",
    "sale paused",
    "sale ended",
    "limit reached",
    "limit of the group reached",
    "sold out, 0 available, may return",
    "sold out, 0 available, none will return",
    "conflict, the product is scheduled",
    "conflict, the product is open",
    "conflict, the product is paused",
    "conflict, the product is closed",
    "conflict, the product is archived",
    "conflict, the product is paid none",
    "conflict, the product is paid external",
    "conflict, the product is paid provider",
    "conflict, it is held",
    "conflict, it is paying",
    "conflict, it is paid",
    "conflict, it is cancelled",
    "conflict, it is expired",
    "conflict, the order is confirmed",
    "conflict, the order is partially refunded",
    "conflict, the order is refunded",
    "conflict, the order is cancelled",
    "conflict, the newest transfer is number",
    "conflict, 3 payments were tried",
    "conflict, charges required",
    "conflict, charges set",
    "conflict, no pending action",
    "conflict, the capture is pending",
    "conflict, the order has no provider payment",
    "conflict, archive changed",
    "conflict, buyer has open hold",
    "conflict, buyer has open payment",
    "conflict, buyer counts against limit",
    "conflict, buyer is waiting",
    "conflict, the mode is open",
    "conflict, the mode is queue",
    "conflict, the mode is draw",
    "conflict, buyers waiting",
    "conflict, waitlist disabled",
    "conflict, units available",
    "conflict, entry exists",
    "conflict, mailbox entered",
    "conflict, excluded",
    "conflict, the draw is open",
    "conflict, the draw is closed",
    "conflict, the draw is committed",
    "conflict, the draw is allocating",
    "conflict, the draw is done",
    "conflict, the draw is purged",
    "conflict, stale",
    "conflict, lanes",
    "conflict, lanes with group limit",
    "conflict, lanes with waitlist",
    "conflict, lanes with sale settings",
    "conflict, the rates are in",
    "conflict, address: missing",
    "conflict, address: country not served",
    "conflict, address: no pickup",
    "conflict, address limit",
    "conflict, total limit",
    "conflict, too many guesses",
    "invalid, sale settings",
    "wrong lane",
    "invalid, lines",
    "invalid, return line",
    "invalid, the product at",
    "invalid, quota",
    "invalid, code set",
    "invalid, codes",
    "invalid, the code at",
    "the code is unknown",
    "the code is revoked",
    "the code is not yet valid",
    "the code is expired",
    "the code is used up",
    "line 1",
    "conflict, lanes with quotas",
    "conflict, lanes with carts",
    "conflict, lanes with hidden products",
    "conflict, lanes with codes",
    "conflict, a draw with quotas",
    "conflict, a draw with carts",
    "conflict, a draw with hidden products",
    "conflict, hidden with waitlist",
    "conflict, carts disabled",
    "conflict, lines fixed",
    "conflict, group exists",
    "invalid, sale products",
    "invalid, the kept line at",
    "invalid, no paid line",
    "conflict, another set has",
    "conflict, sale cancelled",
    "conflict, order not cancellable",
    "conflict, too many cancellations",
    "conflict, buyer erased",
    "invalid, max active",
    "invalid, admit per minute",
    "invalid, admission seconds",
    "invalid, max waiting",
    "invalid, draw closes at",
    "invalid, offer seconds",
    "invalid, buyers",
    "invalid, admission expires at",
    "not admitted by the queue",
    "not admitted by the draw",
    "list full",
    "stock committed",
    "reservation expired",
    "limit reached, it is 1; live: none",
    "limit reached, it is 1; live: r1",
];

#[test]
fn scripts_cover_every_refusal() {
    let texts: String = script_paths()
        .iter()
        .map(|path| std::fs::read_to_string(path).expect("failed to read the script"))
        .collect();
    let missing = REQUIRED_REFUSALS.iter().filter(|refusal| !texts.contains(&format!("refused: {refusal}")));
    let missing: Vec<&&str> = missing.collect();
    assert!(missing.is_empty(), "{missing:#?}");
}

fn script_paths() -> Vec<PathBuf> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/scripts");
    let folders =
        std::fs::read_dir(root).expect("failed to list the scripts").flatten().map(|entry| entry.path());
    let mut paths = folders
        .filter(|path| path.is_dir())
        .flat_map(|folder| std::fs::read_dir(folder).expect("failed to list a script directory").flatten())
        .map(|entry| entry.path())
        .filter(|path| path.extension().is_some_and(|extension| extension == "txt"))
        .collect::<Vec<_>>();
    paths.sort();
    assert!(paths.len() > 10, "too few scripts found");
    paths
}
