//! Terminal output: results go to stdout, everything else to stderr.
//!
//! Buyers and catalog files supply much of the text, so characters that a terminal would act on are escaped
//! here. The escapes use JSON syntax, so escaped JSON still parses to the same values.

use std::fmt::Display;
use std::io::{ErrorKind, Write};

use serde::Serialize;

/// Prints a line to stdout. Exits with status 0 if the reader has closed the pipe, as `head` does.
pub fn print_line(text: impl Display) {
    print_escaped(escape_lines(&text.to_string()));
}

/// Prints PASS or FAIL to stdout, in color on a terminal unless `NO_COLOR` is set.
pub fn print_verdict(has_passed: bool) {
    let word = if has_passed { console::style("PASS").green() } else { console::style("FAIL").red() };
    print_escaped(word.bold());
}

fn print_escaped(text: impl Display) {
    if let Err(error) = writeln!(std::io::stdout().lock(), "{text}")
        && error.kind() == ErrorKind::BrokenPipe
    {
        std::process::exit(0);
    }
}

/// Prints `value` to stdout as one line of JSON.
pub fn print_json(value: &impl Serialize) {
    print_line(serde_json::to_string(value).unwrap_or_else(|error| format!("{{\"error\":\"{error}\"}}")));
}

/// Prints `value` to stdout as JSON or as text.
pub fn print_report(value: &(impl Serialize + Display), as_json: bool) {
    if as_json { print_json(value) } else { print_line(value) }
}

/// Prints a progress message or warning to stderr.
pub fn print_note(text: impl Display) {
    // A failure to write to stderr cannot be reported anywhere.
    let _ = writeln!(std::io::stderr().lock(), "{}", escape_lines(&text.to_string()));
}

/// Prints an error to stderr on one line.
pub fn print_error(error: &dyn Display) {
    print_note(error_line(error));
}

/// Returns the line that [`print_error`] prints.
pub fn error_line(error: &dyn Display) -> String {
    escape_lines(&format!("flashsale: {}", error.to_string().replace('\n', " ")))
}

/// Escapes control and bidirectional formatting characters in one value. Newlines are escaped too, so the
/// value cannot forge a line of output.
pub fn escape_for_terminal(value: &str) -> String {
    let mut escaped = String::with_capacity(value.len());
    for character in value.chars() {
        match character {
            '\n' => escaped.push_str("\\n"),
            '\r' => escaped.push_str("\\r"),
            '\t' => escaped.push_str("\\t"),
            _ if affects_terminal(character) => escaped += &format!("\\u{:04x}", u32::from(character)),
            _ => escaped.push(character),
        }
    }
    escaped
}

fn escape_lines(text: &str) -> String {
    text.split('\n').map(escape_for_terminal).collect::<Vec<_>>().join("\n")
}

/// Returns whether `character` is a C0 or C1 control, a Unicode `Bidi_Control`, or a line or paragraph
/// separator.
fn affects_terminal(character: char) -> bool {
    character.is_control()
        || matches!(character, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn controls_are_escaped_and_other_text_is_kept() {
        assert_eq!(escape_for_terminal("a\x1b[2J\u{9b}\u{202e}\r\n"), r"a\u001b[2J\u009b\u202e\r\n");
        assert_eq!(escape_lines("a\x07\nb"), "a\\u0007\nb");
        let plain = "Größe שלום 👩\u{200d}🚀 C:\\shop";
        assert_eq!(escape_for_terminal(plain), plain);
    }

    #[test]
    fn escaped_json_keeps_its_values() {
        let value: String = ('\0'..='\u{3000}').flat_map(|character| ['\\', character]).collect();
        let printed = escape_lines(&serde_json::to_string(&value).expect("a string serializes"));
        assert!(!printed.contains(affects_terminal));
        assert_eq!(serde_json::from_str::<String>(&printed).expect("valid JSON"), value);
    }
}
