//! Parses decimal numbers in the notations of different locales, without floating point.

use crate::values::message::{self, Message};

/// What is known about the decimal separator in a product file that is being imported.
#[derive(Clone, Copy, Debug)]
pub(crate) enum DecimalSeparator {
    Unknown,
    /// The separator that all unambiguous prices in the file use. Consulted only for ambiguous numbers such
    /// as `1,299`.
    Inferred(char),
    /// The separator was given by the user, or follows from the type of the spreadsheet cell.
    Fixed(char),
}

/// Parses a non-negative number and multiplies it by 10^`decimals`. Never rounds.
pub(crate) fn parse(text: &str, decimals: usize, separator: DecimalSeparator) -> Result<u64, Message> {
    let invalid = || {
        let example = if decimals == 0 { "1299" } else { "1299.50" };
        Message::from(format!("{text:?} is not a number; write it like {example}"))
    };
    if text.starts_with(['-', '−', '(']) && text.contains(|c: char| c.is_ascii_digit()) {
        return Err(format!("{text:?} is negative; use 0 or more").into());
    }

    let digits = text.strip_prefix('+').unwrap_or(text);
    let decimal_separator = match (separator, ambiguous_mark(digits)) {
        (DecimalSeparator::Fixed(point), _) => Some(point),
        (_, None) => decimal_mark(digits),
        (DecimalSeparator::Inferred(point), Some(mark)) if point != mark => None,
        (_, Some(mark)) => {
            let cause = format!("{text:?} is ambiguous: {mark:?} could separate thousands or decimals");
            return Err(message::DECIMAL_SEPARATOR.after(cause));
        }
    };
    let (whole, fraction) =
        decimal_separator.and_then(|point| digits.rsplit_once(point)).unwrap_or((digits, ""));

    let is_group_mark = |c: char| Some(c) != decimal_separator && (c.is_whitespace() || ".,'’".contains(c));
    let digit_groups: Vec<&str> = whole.split(is_group_mark).collect();
    // Indian notation has two-digit inner groups: `1,29,900`.
    if let [first, inner @ .., last] = &digit_groups[..]
        && !(is_leading_digit_group(first)
            && inner.iter().all(|group| matches!(group.len(), 2 | 3))
            && last.len() == 3)
    {
        return Err(invalid());
    }

    let whole = digit_groups.concat();
    if !is_digits(&format!("{whole}{fraction}")) {
        return Err(invalid());
    }
    let fraction = fraction.trim_end_matches('0');
    if fraction.len() > decimals {
        return Err(match decimals {
            0 => format!("{text:?} is not a whole number").into(),
            _ => format!("{text:?} has more than {decimals} decimals; round it").into(),
        });
    }

    format!("0{whole}{fraction:0<decimals$}").parse().map_err(|_| format!("{text:?} is too large").into())
}

/// Infers the decimal separator from the unambiguous `numbers`. It is unknown if there are none or they
/// disagree.
pub(crate) fn infer_separator<'a>(numbers: impl Iterator<Item = &'a str>) -> DecimalSeparator {
    let mut marks = numbers.filter(|text| ambiguous_mark(text).is_none()).filter_map(decimal_mark);
    match marks.next() {
        Some(first) if marks.all(|mark| mark == first) => DecimalSeparator::Inferred(first),
        _ => DecimalSeparator::Unknown,
    }
}

/// Returns the last point or comma, or `None` if that character occurs more than once and so must separate
/// thousands.
fn decimal_mark(text: &str) -> Option<char> {
    text.chars().rfind(|c| matches!(c, '.' | ',')).filter(|&mark| text.matches(mark).count() == 1)
}

/// Returns the point or comma in a number such as `1,299`, where it could separate thousands or decimals.
fn ambiguous_mark(text: &str) -> Option<char> {
    let mark = decimal_mark(text)?;
    let (before, after) = text.split_once(mark)?;
    (is_leading_digit_group(before) && is_digits(after) && after.len() == 3).then_some(mark)
}

fn is_leading_digit_group(text: &str) -> bool {
    is_digits(text) && text.len() <= 3 && !text.starts_with('0')
}

fn is_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}
