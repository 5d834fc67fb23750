//! Tests `flashsale draw verify`, which checks the proof of a draw offline.

use std::fs::{self, File};
use std::process::Command;

use draw::{LocalRandomnessBeacon, Manifest, Proof};
use serde_json::json;

use crate::cli::cli_runner::{CliOutput, assert_usage_error, path_str, run_flashsale, windows_encodings};

const PROOF_PATH: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/draw/tests/round-123.json");
const PROOF_JSON: &str = include_str!("../../draw/tests/round-123.json");
const COMMITMENT: &str = "7161c07a14978b6a73c7ba1dc8f9e8b9afce5d9be7ba56d55d2049aac5e98165";
const WINNING_TICKET: &str = "d4ea3fc5537ce615543ea44f074bff451fb6c9749e9e8692c111f7070b4780c7";
const LOSING_TICKET: &str = "8655173af1ec080de2dae0c6d0a7a2da5ade8b2cf8117645da18b90aaefd0ee2";

fn run_draw_verify(contents: impl AsRef<[u8]>, options: &[&str]) -> CliOutput {
    let file = tempfile::NamedTempFile::new().expect("a temporary file");
    fs::write(&file, contents).expect("the proof is written");
    run_flashsale(&[&["draw", "verify", path_str(file.path())], options].concat(), &[])
}

#[track_caller]
fn assert_prints(run: &CliOutput, expected: &str) {
    assert!(run.status == 0 && run.stdout.contains(expected), "expected `{expected}`: {run:?}");
}

#[test]
fn a_valid_proof_reports_the_ticket_and_whether_timing_was_checked() {
    let run = run_draw_verify(PROOF_JSON, &["--ticket", LOSING_TICKET]);
    assert_prints(&run, "lost: rank 2 of 7, product coat.m, quantity 2");
    assert_prints(&run, "Timing was not checked");
    let run = run_draw_verify(PROOF_JSON, &["--commitment", &format!(" 0x{} ", COMMITMENT.to_uppercase())]);
    assert_prints(&run, "on time if you saved it before 2023-08-23T15:15:33.000Z");

    let run =
        run_draw_verify(PROOF_JSON, &["--ticket", WINNING_TICKET, "--commitment", COMMITMENT, "--json"]);
    run.assert_success();
    let expected = json!({
        "ok": true, "group": "coat", "quicknet": true, "round": 123, "entries": 7, "winners": 4,
        "chain": "52db9ba70e0cc0f6eaf7803dd07447a1f5477735fd3f661792ba94600c84e971",
        "closes_at": "2023-08-23T15:12:30.250Z", "round_due_at": "2023-08-23T15:15:33.000Z",
        "commitment": COMMITMENT, "timing_checked": true,
        "ticket": { "ticket": WINNING_TICKET, "product_id": "coat.m", "quantity": 1, "rank": 4, "won": true },
    });
    assert_eq!(run.json(), expected);
}

#[test]
fn an_invalid_proof_exits_with_1_and_names_the_problem() {
    let tampered_proof = PROOF_JSON.replace(r#""quantity": 3"#, r#""quantity": 4"#);
    run_draw_verify(&tampered_proof, &[])
        .assert_one_line_error(1, &["does not match the manifest and the entries"]);
    run_draw_verify(PROOF_JSON, &["--commitment", WINNING_TICKET])
        .assert_one_line_error(1, &["differs from the expected", WINNING_TICKET]);
    run_draw_verify(PROOF_JSON, &["--ticket", COMMITMENT]).assert_one_line_error(1, &["is not in the draw"]);
    run_draw_verify("<html>", &[]).assert_one_line_error(1, &["is not a draw proof"]);
    let run = run_draw_verify(&tampered_proof, &["--json"]);
    assert_eq!(run.status, 1);
    assert_eq!((&run.json()["ok"], &run.json()["code"]), (&json!(false), &json!("commitment_mismatch")));
}

#[test]
fn text_from_the_proof_cannot_control_the_terminal() {
    let run = run_draw_verify(PROOF_JSON.replace("closes_at", r"\\u001b[2J\\n\\u009b"), &[]);
    run.assert_one_line_error(1, &["unknown field", r"\u001b[2J"]);
    assert!(!run.stderr.trim_end().contains(char::is_control), "{run:?}");
}

#[test]
fn a_proof_is_read_from_windows_files_and_stdin() {
    for contents in windows_encodings(PROOF_JSON) {
        assert_prints(&run_draw_verify(contents, &[]), COMMITMENT);
    }
    let mut command = Command::new(env!("CARGO_BIN_EXE_flashsale"));
    command.args(["draw", "verify", "-"]).stdin(File::open(PROOF_PATH).expect("the proof exists"));
    assert_prints(&command.output().expect("run flashsale").into(), COMMITMENT);
}

#[test]
fn another_beacon_is_trusted_only_with_the_chain_option() {
    let beacon = LocalRandomnessBeacon::new([1; 32], 1_692_803_367, 3);
    let quicknet_proof = Proof::from_json(PROOF_JSON.as_bytes()).expect("a valid proof");
    let manifest = Manifest::from_json(&quicknet_proof.manifest).expect("a valid manifest");
    let mut proof = Proof::commit(
        &Manifest { beacon_chain_hash: beacon.chain().hash, ..manifest },
        quicknet_proof.entries,
    );
    let chain_info_file = tempfile::NamedTempFile::new().expect("a temporary file");
    fs::write(&chain_info_file, beacon.to_info_json()).expect("the description is written");
    let options = ["--chain", path_str(chain_info_file.path())];

    run_draw_verify(proof.to_json(), &options).assert_one_line_error(1, &["the draw has not happened yet"]);
    proof.draw_winners(beacon.sign(123)).expect("a valid manifest");
    run_draw_verify(proof.to_json(), &[]).assert_one_line_error(1, &["unknown beacon chain", "--chain"]);
    assert_prints(&run_draw_verify(proof.to_json(), &options), "This is not drand quicknet");
}

#[test]
fn invalid_arguments_are_usage_errors() {
    assert_usage_error(
        &run_draw_verify(PROOF_JSON, &["--ticket", "abc"]),
        &["--ticket", "64 hexadecimal digits, found 3"],
    );
    assert_usage_error(
        &run_draw_verify(PROOF_JSON, &["--chain", PROOF_PATH]),
        &["not a drand chain description"],
    );
    let directory = tempfile::tempdir().expect("a temporary directory");
    let path = directory.path().join("proof.json");
    let run = || run_flashsale(&["draw", "verify", path_str(&path)], &[]);
    assert_usage_error(&run(), &["cannot read", "proof.json"]);
    File::create(&path).and_then(|file| file.set_len((1 << 30) + 1)).expect("a sparse file");
    assert_usage_error(&run(), &["larger than the limit"]);
}
