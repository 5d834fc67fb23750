//! Converts a shop's HTML description to plain text.

use html5gum::{DefaultEmitter, Token, Tokenizer};

use crate::values::text;

/// Returns whether `text` has the paragraphs, lists or line breaks of HTML.
pub(crate) fn has_blocks(text: &str) -> bool {
    ["</p>", "</div>", "</li>", "<br>", "<br/>", "<br />"].iter().any(|tag| text.contains(tag))
}

/// Drops markup, scripts and styles, and decodes entities. Each block element starts a new line.
pub(crate) fn to_plain_text(html: &str) -> String {
    let mut emitter = DefaultEmitter::default();
    // Read the content of `<script>` and `<style>` as raw text. Otherwise a `<` in it would start a tag.
    emitter.naively_switch_states(true);

    let mut text = String::new();
    let mut is_in_hidden_element = false;
    for Ok(token) in Tokenizer::new_with_emitter(html, emitter) {
        let (name, is_start) = match token {
            Token::StartTag(tag) => (tag.name, true),
            Token::EndTag(tag) => (tag.name, false),
            Token::String(content) if !is_in_hidden_element => {
                text.push_str(&String::from_utf8_lossy(&content));
                continue;
            }
            _ => continue,
        };

        match name.as_slice() {
            b"script" | b"style" | b"iframe" | b"noscript" => is_in_hidden_element = is_start,
            b"li" if is_start => text.push_str("\n- "),
            b"td" | b"th" => text.push(' '),
            b"p"
            | b"br"
            | b"div"
            | b"ul"
            | b"ol"
            | b"dt"
            | b"dd"
            | b"tr"
            | b"hr"
            | b"pre"
            | b"section"
            | b"blockquote"
            | [b'h', b'1'..=b'6'] => text.push('\n'),
            _ => {}
        }
    }

    let lines = text.lines().map(text::to_single_line).filter(|line| !line.is_empty());
    lines.collect::<Vec<_>>().join("\n").replace("\n-\n", "\n- ")
}
