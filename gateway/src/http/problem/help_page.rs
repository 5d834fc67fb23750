//! HTML pages that document the error codes.

use super::code::ErrorCode;
use super::explanation::ErrorExplanation;
use crate::http::assets::Assets;
use crate::http::html::{HtmlPage, render_static_page};

pub(crate) fn render_code_page(assets: &Assets, code: ErrorCode) -> HtmlPage {
    let ErrorExplanation { title, cause, remedy } = code.explanation();
    let name = code.as_str();
    let statuses = format_statuses(code);
    let content = format!(
        "<h1>{title}</h1>\n<p class=\"lead\"><code>{name}</code> · HTTP status {statuses}</p>\n\
         <h2>Cause</h2>\n<p>{cause}</p>\n<h2>What to do</h2>\n<p>{remedy}</p>\n\
         <p><a href=\"/problems\">All error codes</a></p>\n"
    );
    render_static_page(assets, &format!("{name} · flashsale"), &content)
}

/// Formats the HTTP statuses that an error code can have, starting with its default status.
fn format_statuses(code: ErrorCode) -> String {
    let others: Vec<String> =
        code.non_default_statuses().iter().map(|status| status.as_u16().to_string()).collect();
    let default_status = code.status().as_u16();
    match others.as_slice() {
        [] => default_status.to_string(),
        others => format!("{default_status}; also {}", others.join(", ")),
    }
}

/// Renders the list of all error codes, in order of precedence.
pub(crate) fn render_index(assets: &Assets) -> HtmlPage {
    let rows: String = ErrorCode::ALL
        .into_iter()
        .map(|code| {
            format!(
                "<tr><td>{}</td><td><a href=\"{}\"><code>{}</code></a></td><td>{}</td></tr>\n",
                code.status().as_u16(),
                code.docs_page_path(),
                code.as_str(),
                code.title()
            )
        })
        .collect();
    let content = format!(
        "<h1>Error codes</h1>\n<p class=\"lead\">Every error response has one of these codes. If several apply, \
         the response has the first in this list.</p>\n<table class=\"codes\">\n<thead><tr><th>Status</th>\
         <th>Code</th><th>Meaning</th></tr></thead>\n<tbody>\n{rows}</tbody>\n</table>\n"
    );
    render_static_page(assets, "Error codes · flashsale", &content)
}
