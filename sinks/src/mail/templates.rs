//! Renders a mail's text and HTML from the built-in layouts or the merchant's templates.

use std::collections::BTreeMap;

use minijinja::machinery::{Token, tokenize};
use minijinja::syntax::SyntaxConfig;
use minijinja::value::Serde;
use minijinja::{Environment, ErrorKind, UndefinedBehavior};
use serde::Serialize;

const LAYOUTS: [(&str, &str); 2] =
    [("layout.txt", include_str!("layout.txt")), ("layout.html", include_str!("layout.html"))];
/// Ends a template that loops for too long.
const FUEL: u64 = 100_000;
/// MiniJinja limits the nesting of blocks and brackets. It also recurses, without a limit, for each `elif` and for
/// each operator, filter or attribute of an expression.
const ELIFS_MAX: usize = 1_000;
const TAG_TOKENS_MAX: usize = 5_000;
/// Enough for those limits, and for the deepest recursion and values that `FUEL` allows. Only the used part takes
/// memory.
const STACK_BYTES: usize = 256 << 20;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Kind {
    #[default]
    SignIn,
    Confirmation,
    Expired,
    Turn,
    Offer,
    DrawWin,
    DrawLoss,
    Refund,
    Withdrawal,
    SaleCancellation,
    WaitCancellation,
    OrderCancellation,
    /// To the seller.
    WithdrawalNotice,
}

impl Kind {
    pub const ALL: [Kind; 13] = [
        Kind::SignIn,
        Kind::Confirmation,
        Kind::Expired,
        Kind::Turn,
        Kind::Offer,
        Kind::DrawWin,
        Kind::DrawLoss,
        Kind::Refund,
        Kind::Withdrawal,
        Kind::SaleCancellation,
        Kind::WaitCancellation,
        Kind::OrderCancellation,
        Kind::WithdrawalNotice,
    ];

    pub fn name(self) -> &'static str {
        match self {
            Kind::SignIn => "sign_in",
            Kind::Confirmation => "confirmation",
            Kind::Expired => "expired",
            Kind::Turn => "turn",
            Kind::Offer => "offer",
            Kind::DrawWin => "draw_win",
            Kind::DrawLoss => "draw_loss",
            Kind::Refund => "refund",
            Kind::Withdrawal => "withdrawal",
            Kind::SaleCancellation => "sale_cancellation",
            Kind::WaitCancellation => "wait_cancellation",
            Kind::WithdrawalNotice => "withdrawal_notice",
            Kind::OrderCancellation => "order_cancellation",
        }
    }
}

/// A template's variables, as `docs/sell/mail.md` lists them. Text that does not apply is empty.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Content {
    pub kind: Kind,
    pub language: String,
    pub subject: String,
    pub heading: String,
    pub text: String,
    pub note: String,
    pub button: String,
    pub link: String,
    pub code: String,
    pub sale: String,
    pub product: String,
    pub order: String,
    pub amount: String,
    pub time: String,
    /// The parts of an order's price.
    pub lines: Vec<Row>,
    pub facts: Vec<Row>,
    pub shop: String,
    pub color: String,
    /// Black or white, whichever is readable on `color`.
    pub on_color: String,
    pub logo_url: String,
    pub seller: String,
    /// The URLs of the terms and policies.
    pub policies: Vec<Row>,
}

#[derive(Clone, Debug, Serialize)]
pub struct Row {
    pub label: String,
    pub value: String,
}

#[derive(Clone, Debug)]
pub struct Templates {
    environment: Environment<'static>,
    has_overrides: bool,
}

impl Default for Templates {
    fn default() -> Templates {
        let mut environment = Environment::new();
        environment.set_undefined_behavior(UndefinedBehavior::Strict);
        environment.set_fuel(Some(FUEL));
        for (name, source) in LAYOUTS {
            environment.add_template(name, source).expect("the built-in layouts are valid");
        }
        Templates { environment, has_overrides: false }
    }
}

impl Templates {
    /// Adds the merchant's templates, given by file name.
    ///
    /// # Errors
    /// Names the file that has an unknown name, is malformed or uses an unknown variable.
    pub fn with_overrides(files: BTreeMap<String, String>) -> Result<Templates, String> {
        if files.is_empty() {
            return Ok(Templates::default());
        }
        on_large_stack(|| Templates::load(&files)).map_err(|error| error.to_string())?
    }

    fn load(files: &BTreeMap<String, String>) -> Result<Templates, String> {
        let mut templates = Templates { has_overrides: true, ..Templates::default() };
        for (name, source) in files.clone() {
            let stem = name.strip_suffix(".txt").or_else(|| name.strip_suffix(".html"));
            let kinds = Kind::ALL.map(Kind::name);
            if !stem.is_some_and(|stem| stem == "layout" || kinds.contains(&stem)) {
                return Err(format!(
                    "{name:?} is not a template; name it layout, {}, with .txt or .html",
                    kinds.join(", ")
                ));
            }
            check_depth(&name, &source)?;
            templates.environment.add_template_owned(name, source).map_err(|error| error.to_string())?;
        }
        let known = serde_json::to_value(Content::default()).unwrap_or_default();
        for name in files.keys() {
            let used = templates
                .environment
                .get_template(name)
                .map_err(|error| error.to_string())?
                .undeclared_variables(false);
            let is_global = |variable: &str| {
                variable == "super" || templates.environment.globals().any(|(name, _)| name == variable)
            };
            if let Some(variable) =
                used.iter().filter(|used| known.get(used).is_none() && !is_global(used)).min()
            {
                let known: Vec<_> =
                    known.as_object().into_iter().flatten().map(|(name, _)| &**name).collect();
                return Err(format!(
                    "{name} uses the unknown variable `{variable}`; use one of {}",
                    known.join(", ")
                ));
            }
        }
        for kind in Kind::ALL {
            let rows = || vec![Row { label: "a".to_owned(), value: "b".to_owned() }];
            let code = "48151623".to_owned();
            let link = "link-to-the-sale".to_owned();
            let sample = Content {
                kind,
                code,
                link,
                lines: rows(),
                facts: rows(),
                policies: rows(),
                ..Content::default()
            };
            let (text, html) = templates.try_render(&sample).map_err(|error| error.to_string())?;
            // Without the link, a buyer could miss their offer, or be locked out by a stranger's wrong guesses.
            let required = match kind {
                Kind::SignIn => &[("code", &sample.code), ("link", &sample.link)][..],
                Kind::Turn | Kind::Offer | Kind::DrawWin => &[("link", &sample.link)],
                _ => &[],
            };
            for (extension, part) in [("txt", text), ("html", html)] {
                let name = kind.name();
                if let Some((variable, _)) = required.iter().find(|(_, value)| !part.contains(*value)) {
                    return Err(format!(
                        "{name}.{extension} or layout.{extension} must show {{{{ {variable} }}}}"
                    ));
                }
                if part.trim().is_empty() {
                    return Err(format!(
                        "{name}.{extension} is empty; remove it, or list the kind in `mail.disabled`"
                    ));
                }
            }
        }
        Ok(templates)
    }

    /// Returns the text and the HTML. If a template fails on this content, the built-in layout is used.
    pub(super) fn render(&self, content: &Content) -> (String, String) {
        let rendered = match self.has_overrides {
            true => on_large_stack(|| self.try_render(content)).and_then(|rendered| rendered),
            false => self.try_render(content),
        };
        rendered.unwrap_or_else(|error| {
            tracing::warn!(template = error.name(), line = error.line(), kind = %error.kind(), "a mail template failed; using the built-in layout");
            Templates::default().try_render(content).unwrap_or_default()
        })
    }

    fn try_render(&self, content: &Content) -> Result<(String, String), minijinja::Error> {
        let render = |extension| {
            let own = self.environment.get_template(&format!("{}.{extension}", content.kind.name()));
            own.or_else(|_| self.environment.get_template(&format!("layout.{extension}")))?
                .render(Serde(content))
        };
        Ok((render("txt")?, render("html")?))
    }
}

/// Refuses a template that could overflow the stack while it is parsed.
fn check_depth(name: &str, source: &str) -> Result<(), String> {
    let mut elif_count = 0;
    let mut tag_token_count = 0;
    // The parser reports a syntax error, and reads no further than it.
    for (token, span) in tokenize(source, false, SyntaxConfig::default()).map_while(Result::ok) {
        match token {
            Token::VariableStart | Token::BlockStart => tag_token_count = 0,
            Token::Ident("elif") => elif_count += 1,
            _ => tag_token_count += 1,
        }
        let line = span.start_line;
        if elif_count > ELIFS_MAX {
            return Err(format!("{name}:{line}: more than {ELIFS_MAX} `elif`; use separate `if` blocks"));
        }
        if tag_token_count > TAG_TOKENS_MAX {
            return Err(format!(
                "{name}:{line}: a tag has more than {TAG_TOKENS_MAX} names, values and operators; split it with `set`"
            ));
        }
    }
    Ok(())
}

/// Runs a merchant's template on a thread of its own, because a stack overflow would abort the node.
fn on_large_stack<T: Send>(work: impl FnOnce() -> T + Send) -> Result<T, minijinja::Error> {
    let failed = |cause: String| minijinja::Error::new(ErrorKind::InvalidOperation, cause);
    std::thread::scope(|scope| {
        let builder = std::thread::Builder::new().name("mail-template".to_owned()).stack_size(STACK_BYTES);
        let thread = builder.spawn_scoped(scope, work).map_err(|error| {
            failed(format!("cannot start a thread ({error}); raise the process's limits"))
        })?;
        thread.join().map_err(|_| failed("a template crashed the renderer; simplify it".to_owned()))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn load(name: &str, source: &str) -> Result<Templates, String> {
        Templates::with_overrides(BTreeMap::from([(name.to_owned(), source.to_owned())]))
    }

    #[test]
    fn override_changes_only_its_own_mail() {
        let source =
            r#"{% extends "layout.html" %}{% block extra %}<p>Enjoy {{ product }}</p>{% endblock %}"#;
        let templates = load("confirmation.html", source).expect("valid");
        let render =
            |kind| templates.render(&Content { kind, product: "<b>".to_owned(), ..Content::default() });
        let (text, html) = render(Kind::Confirmation);
        assert!(html.contains("<p>Enjoy &lt;b&gt;</p>") && !text.contains("Enjoy"));
        assert!(!render(Kind::Refund).1.contains("Enjoy"));
    }

    #[test]
    fn long_chains_work_up_to_a_limit_and_are_refused_beyond_it() {
        for (start, link, end, count) in [
            ("{% if code %}", "{% elif code %}", "{% endif %}", ELIFS_MAX),
            ("{{ ", "not ", "code }}", 4_900),
            ("{{ ", "- ", "1 }}", 4_900),
            ("{{ 1", " + 1", " }}", 2_400),
            ("{{ code", "|trim", " }}", 2_400),
            ("{{ code", "[:]", " }}", 1_600),
            ("{{ ", "1 if code else ", "1 }}", 1_200),
        ] {
            let source = |count| format!("text{start}{}{end}", link.repeat(count));
            load("refund.txt", &source(count)).expect(link);
            let error = load("refund.txt", &source(100_000)).expect_err(link);
            assert!(error.starts_with("refund.txt:1: ") && error.contains("more than"), "{error}");
        }
    }

    #[test]
    fn deep_recursion_while_rendering_does_not_overflow_the_stack() {
        let deep_list = "{% set ns = namespace(list=[]) %}{% for _ in range(600) %}{% set ns.list = ";
        let deep_list = format!("{deep_list}{}ns.list{} %}}{{% endfor %}}", "[".repeat(50), "]".repeat(50));
        for (body, is_rendered) in [
            (format!("{deep_list}{{{{ (ns.list|string)[:1] }}}}"), true),
            (r#"{% include "refund.txt" %}"#.to_owned(), false),
            ("{% block a %}{% if product %}{{ self.a() }}{% endif %}{% endblock %}".to_owned(), false),
        ] {
            // The sample that a template is tried with has no product.
            let source = format!("own text {{% if product %}}{body}{{% endif %}}");
            let templates = load("refund.txt", &source).expect("valid");
            let content = Content { kind: Kind::Refund, product: "Tee".to_owned(), ..Content::default() };
            assert_eq!(templates.render(&content).0.contains("own text"), is_rendered, "{body}");
        }
    }

    #[test]
    fn invalid_templates_are_refused_with_their_cause() {
        for (name, source, cause) in [
            ("confirm.html", "", "not a template"),
            ("offer.txt", &*format!("{{% set {}", "(".repeat(100_000)), "more than 5000"),
            ("offer.txt", "a\n{% if %}", "offer.txt:2"),
            ("offer.txt", "{% if code == 'x' %}{{ prodcut }}{% endif %}", "`prodcut`"),
            ("offer.txt", "{{ product | shout }}", "shout"),
            (
                "offer.txt",
                "{% for a in range(999) %}{% for b in range(999) %}{{ b }}{% endfor %}{% endfor %}",
                "fuel",
            ),
            ("layout.txt", "{{ code }}", "{{ link }}"),
            ("offer.html", "{{ product }}", "{{ link }}"),
            ("refund.html", "", "is empty"),
        ] {
            let error = load(name, source).expect_err(source);
            assert!(error.contains(cause), "{error}");
        }
    }
}
