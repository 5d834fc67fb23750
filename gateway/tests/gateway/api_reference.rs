//! Checks that `docs/reference/api.md` names only routes that exist, and that every error code is documented
//! there and under `/problems`.

use std::collections::BTreeSet;

use gateway::ErrorCode;

use crate::fixture::gateway_without_buyer_auth;

const API_REFERENCE: &str = include_str!("../../../docs/reference/api.md");

/// Returns the routes that the server lists on its home page, `GET /`.
pub(crate) async fn home_page_routes() -> BTreeSet<String> {
    let page = gateway_without_buyer_auth().get("/").await;
    let rows = page.text().split("<tr>").skip(1).map(|row| {
        let method = text_between(row, "<td>", "</td>");
        format!("{method} {}", text_between(row, "<code>", "</code>"))
    });
    rows.collect()
}

fn text_between<'t>(text: &'t str, before: &str, after: &str) -> &'t str {
    let (_, rest) = text.split_once(before).expect("expected markup is present");
    rest.split_once(after).expect("expected markup is present").0
}

/// Returns each route that has a heading in `docs/reference/api.md`, with the text up to the next heading.
pub(crate) fn api_reference_sections() -> Vec<(String, &'static str)> {
    let sections = API_REFERENCE.split("\n### `").skip(1);
    let section = |text: &'static str| {
        let (route, rest) = text.split_once("`\n").expect("heading ends with a backtick");
        (route.to_owned(), rest.split("\n##").next().unwrap_or_default())
    };
    sections.map(section).collect()
}

#[tokio::test]
async fn api_reference_names_only_served_routes() {
    let routes = home_page_routes().await;
    assert!(routes.len() > 30, "{routes:?}");
    let documented: Vec<String> = api_reference_sections().into_iter().map(|(route, _)| route).collect();
    assert_eq!(
        documented.len(),
        documented.iter().collect::<BTreeSet<_>>().len(),
        "each route is documented once"
    );
    assert!(documented.len() > 30, "{documented:?}");
    for code_span in API_REFERENCE.split('`') {
        let Some((method, _)) = code_span.split_once(" /") else { continue };
        if matches!(method, "GET" | "POST" | "PUT" | "PATCH" | "DELETE") {
            assert!(routes.contains(code_span), "{code_span} is not served");
        }
    }
}

#[test]
fn every_error_code_is_documented() {
    for code in ErrorCode::ALL {
        assert!(API_REFERENCE.contains(&format!("`{}`", code.as_str())), "{code:?}");
    }
}

#[tokio::test]
async fn every_error_code_has_a_page() {
    let fixture = gateway_without_buyer_auth();
    for code in ErrorCode::ALL {
        assert_eq!(code.docs_page_path(), format!("/problems/{}", code.as_str()));
        assert_eq!(code.as_str().parse(), Ok(code));
        let page = fixture.get(code.docs_page_path()).await;
        assert_eq!(page.status, 200);
        assert_eq!(page.header("content-type"), Some("text/html; charset=utf-8"));
        let explanation = code.explanation();
        for fragment in [code.as_str(), explanation.title, explanation.cause, explanation.remedy] {
            assert!(page.text().contains(fragment), "{fragment}");
        }
        for status in [&[code.status()], code.non_default_statuses()].concat() {
            assert!(page.text().contains(status.as_str()), "{status}");
        }
    }
}

#[tokio::test]
async fn error_code_explanations_are_unique() {
    let mut causes: Vec<_> = ErrorCode::ALL.iter().map(|code| code.explanation().cause).collect();
    causes.sort_unstable();
    causes.dedup();
    assert_eq!(causes.len(), ErrorCode::ALL.len());
}

#[tokio::test]
async fn problems_index_links_all_error_codes_in_declared_order() {
    let fixture = gateway_without_buyer_auth();
    let index = fixture.get("/problems").await;
    let positions: Vec<_> =
        ErrorCode::ALL.iter().map(|code| index.text().find(code.docs_page_path())).collect();
    assert!(positions.iter().all(Option::is_some) && positions.is_sorted(), "{positions:?}");
}

#[tokio::test]
async fn page_of_unknown_error_code_returns_404() {
    let fixture = gateway_without_buyer_auth();
    for path in ["/problems/nothing", "/problems/%FF", "/problems/<script>"] {
        if let Ok(uri) = path.parse::<axum::http::Uri>() {
            fixture.get(&uri.to_string()).await.assert_problem(404, "not_found");
        }
    }
}
