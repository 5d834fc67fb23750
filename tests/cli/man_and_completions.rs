//! Tests the generated man pages and shell completions.

use std::process::Command;

use crate::cli::cli_runner::{assert_usage_error, path_str, run_flashsale};

#[test]
fn bash_completes_nested_commands() {
    let run = run_flashsale(&["completions", "bash"], &[]);
    assert_eq!((run.status, run.stderr.as_str()), (0, ""));
    let dir = tempfile::tempdir().expect("create temp dir");
    let script = dir.path().join("flashsale.bash");
    std::fs::write(&script, run.stdout).expect("write script");
    let completion_command = r#". "$0"; COMP_WORDS=(flashsale product imp) COMP_CWORD=2
        _flashsale flashsale imp product; echo "${COMPREPLY[@]}""#;
    let output =
        Command::new("bash").args(["-c", completion_command, path_str(&script)]).output().expect("run bash");
    assert_eq!(String::from_utf8_lossy(&output.stdout), "import\n");

    assert_usage_error(&run_flashsale(&["completions", "csh"], &[]), &["csh", "bash", "fish", "zsh"]);
}

#[test]
fn man_pages_describe_options_without_their_secret_values() {
    let dir = tempfile::tempdir().expect("create temp dir");
    let pages_dir = dir.path().join("man/man1");
    let run =
        run_flashsale(&["man", path_str(&pages_dir)], &[("FLASHSALE_URL", "http://hunter2@127.0.0.1:9")]);
    assert_eq!((run.status, run.stderr.as_str()), (0, ""));
    let read_page = |name| std::fs::read_to_string(pages_dir.join(name)).expect(name);
    assert!(read_page("flashsale.1").contains(r"flashsale\-serve(1)"));
    let import_page = read_page("flashsale-product-import.1");
    assert!(
        import_page.contains(r"\-\-skip\-invalid") && import_page.contains("FLASHSALE_URL"),
        "{import_page}"
    );
    assert!(!import_page.contains("hunter2"));

    let file_instead_of_dir = pages_dir.join("flashsale.1");
    run_flashsale(&["man", path_str(&file_instead_of_dir)], &[])
        .assert_one_line_error(1, &["flashsale.1", "writable"]);
}
