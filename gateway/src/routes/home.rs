//! `GET /`: the index page.

use crate::html;

/// Renders the listener's routes, with links to those that a browser can open.
pub(super) fn page(routes: &[(&str, &str)]) -> String {
    let rows: String = routes.iter().map(|(method, path)| row(method, path)).collect();
    let content = format!(
        "<h1>flashsale {}</h1>\n<p>A server that sells limited stock under high demand. See the <a \
         href=\"/docs\">API reference</a> and the list of <a href=\"/problems\">error \
         codes</a>.</p>\n<table>\n{rows}</table>\n",
        env!("CARGO_PKG_VERSION")
    );
    html::page("flashsale", &content)
}

fn row(method: &str, path: &str) -> String {
    // Paths with a parameter cannot be linked, and `/v1` paths need credentials.
    let is_linkable = method == "GET" && !path.contains('{') && !path.starts_with("/v1/");
    let cell = match is_linkable {
        true => format!("<a href=\"{path}\"><code>{path}</code></a>"),
        false => format!("<code>{path}</code>"),
    };
    format!("<tr><td>{method}</td><td>{cell}</td></tr>\n")
}
