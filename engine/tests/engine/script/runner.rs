//! Runs a golden test script, in which each unindented command is followed by its indented output.

use std::path::Path;

use super::session::ScriptSession;

/// Runs the commands in `text`, and returns the script with the recorded output replaced by the new output.
pub(crate) fn run(path: &Path, text: &str, mut session: ScriptSession) -> String {
    let mut updated_script = String::new();
    let mut batch = Vec::new();
    let lines = text.lines().filter(|line| !line.starts_with(' ')).collect::<Vec<_>>();
    for (index, line) in lines.iter().enumerate() {
        updated_script.push_str(line);
        updated_script.push('\n');
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        let output =
            run_line(line, &mut session, &mut batch, lines.get(index + 1).copied().unwrap_or_default());
        output.iter().for_each(|line| {
            assert!(!line.contains('\n'), "{}: output lines must not contain newlines", path.display());
            updated_script.push_str(&format!("    {line}\n"));
        });
    }
    updated_script
}

/// Runs one line. Consecutive commands that start with a dash are collected and sent as one batch.
fn run_line<'a>(
    line: &'a str,
    session: &mut ScriptSession,
    batch: &mut Vec<&'a str>,
    next_line: &str,
) -> Vec<String> {
    if let Some(command) = line.strip_prefix("- ") {
        batch.push(command);
        return if next_line.starts_with("- ") {
            Vec::new()
        } else {
            session.send_batch(&std::mem::take(batch))
        };
    }
    if let Some((times, command)) = line.split_once(" times ") {
        let times = times.parse().expect("expected a number before 'times'");
        return run_repeated(times, command, session);
    }
    session.run_step(line)
}

/// Repeats a command, replacing `#` with the iteration number. Returns each distinct output line with its
/// count.
fn run_repeated(times: u32, command: &str, session: &mut ScriptSession) -> Vec<String> {
    let mut output = Vec::<(String, u32)>::new();
    for number in 1..=times {
        for line in session.send_batch(&[command.replace('#', &number.to_string()).as_str()]) {
            match output.iter_mut().find(|(earlier_line, _)| *earlier_line == line) {
                Some((_, count)) => *count += 1,
                None => output.push((line, 1)),
            }
        }
    }
    output.into_iter().map(|(line, count)| format!("{count} times {line}")).collect()
}

/// Returns a diff of the steps whose output differs.
pub(crate) fn diff(expected: &str, actual: &str) -> String {
    let (expected, actual) = (split_into_steps(expected), split_into_steps(actual));
    let mut diff_text = String::new();
    for (old, new) in expected.iter().zip(&actual).filter(|(old, new)| old != new) {
        diff_text.push_str(&format!("  {}\n", new[0]));
        old[1..]
            .iter()
            .filter(|line| !new.contains(line))
            .for_each(|line| diff_text.push_str(&format!("  - {line}\n")));
        new[1..]
            .iter()
            .filter(|line| !old.contains(line))
            .for_each(|line| diff_text.push_str(&format!("  + {line}\n")));
    }
    if expected.len() != actual.len() {
        diff_text.push_str(&format!("  expected {} steps, got {}\n", expected.len(), actual.len()));
    }
    diff_text
}

/// Splits a script into blocks of one unindented line and its indented output.
fn split_into_steps(text: &str) -> Vec<Vec<&str>> {
    let mut blocks = Vec::<Vec<&str>>::new();
    for line in text.lines() {
        match blocks.last_mut() {
            Some(block) if line.starts_with(' ') => block.push(line),
            _ => blocks.push(vec![line]),
        }
    }
    blocks
}
