//! Conditions on a token's claims, such as `is_anonymous != true`.

use std::str::FromStr;

use serde_json::{Map, Value};

/// A condition that every token must meet: `NAME == VALUE`, `NAME != VALUE` or `NAME`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClaimRule {
    /// Name of the claim. Dots select members of nested objects.
    name: String,
    condition: Condition,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Condition {
    /// The claim exists and is neither null nor false.
    IsSet,
    /// The claim equals this value, or is a list that contains it.
    Matches(String),
    /// The opposite of `Matches`. A token without the claim also meets this condition.
    DoesNotMatch(String),
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "a rule must be NAME == VALUE, NAME != VALUE or NAME, with quotes around a value that has spaces or symbols"
)]
pub struct InvalidClaimRule;

impl FromStr for ClaimRule {
    type Err = InvalidClaimRule;

    fn from_str(text: &str) -> Result<ClaimRule, InvalidClaimRule> {
        let (name, condition) = match text.split_once('=') {
            None => (text, Condition::IsSet),
            Some((left, right)) => match left.strip_suffix('!') {
                Some(name) => (name, Condition::DoesNotMatch(parse_value(right)?)),
                None => (left, Condition::Matches(parse_value(right.strip_prefix('=').unwrap_or(right))?)),
            },
        };
        Ok(ClaimRule { name: parse_word(name)?.to_owned(), condition })
    }
}

fn parse_value(text: &str) -> Result<String, InvalidClaimRule> {
    let unquote = |quote| text.trim().strip_prefix(quote)?.strip_suffix(quote);
    if let Some(value) = ['"', '\''].into_iter().find_map(unquote) {
        return if value.contains(['"', '\'']) { Err(InvalidClaimRule) } else { Ok(value.to_owned()) };
    }
    let word = parse_word(text)?;
    // Convert booleans to lower case. Otherwise `is_anonymous != True` would accept every token.
    let boolean = ["true", "false"].into_iter().find(|boolean| boolean.eq_ignore_ascii_case(word));
    Ok(boolean.unwrap_or(word).to_owned())
}

/// Parses a claim name or an unquoted value. Rejects operators and brackets, as in `a != [b]`. If they were
/// read as part of the value, a `!=` rule would accept every token.
fn parse_word(text: &str) -> Result<&str, InvalidClaimRule> {
    let is_allowed = |character: char| character.is_alphanumeric() || "_-.:/@+#|".contains(character);
    Some(text.trim()).filter(|word| !word.is_empty() && word.chars().all(is_allowed)).ok_or(InvalidClaimRule)
}

impl ClaimRule {
    pub(super) fn name(&self) -> &str {
        &self.name
    }

    pub(super) fn is_met_by(&self, claims: &Map<String, Value>) -> bool {
        let claim = find_claim(claims, &self.name).unwrap_or(&Value::Null);
        let claim_matches = |expected: &str| match claim {
            // `scope` is a list that is written as one string (RFC 8693, section 4.2).
            Value::String(scopes) if self.name == "scope" => scopes.split(' ').any(|scope| scope == expected),
            Value::Array(items) => items.iter().any(|item| equals_as_text(item, expected)),
            value => equals_as_text(value, expected),
        };
        match &self.condition {
            Condition::IsSet => !claim_matches("null") && !claim_matches("false"),
            Condition::Matches(value) => claim_matches(value),
            Condition::DoesNotMatch(value) => !claim_matches(value),
        }
    }
}

/// Compares as text, because some token issuers send booleans and numbers as strings.
fn equals_as_text(value: &Value, expected: &str) -> bool {
    match value {
        Value::String(text) => text == expected,
        value => expected.parse::<Value>().is_ok_and(|expected| expected == *value),
    }
}

/// Looks up a dotted path. A name can itself contain dots, as in `https://shop.example/roles`.
fn find_claim<'c>(object: &'c Map<String, Value>, path: &str) -> Option<&'c Value> {
    let nested = |(dot, _)| find_claim(object.get(&path[..dot])?.as_object()?, &path[dot + 1..]);
    object.get(path).or_else(|| path.match_indices('.').find_map(nested))
}
