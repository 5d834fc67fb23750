//! Documentation pages for error codes.

use gateway::Code;

use crate::fixture::open_mode;

#[tokio::test]
async fn every_code_has_a_page() {
    let shop = open_mode();
    for code in Code::ALL {
        assert_eq!(code.page(), format!("/problems/{}", code.as_str()));
        assert_eq!(code.as_str().parse(), Ok(code));
        let page = shop.get(code.page()).send().await;
        assert_eq!(page.status, 200);
        assert_eq!(page.header("content-type"), Some("text/html; charset=utf-8"));
        let explanation = code.explanation();
        for fragment in [code.as_str(), explanation.title, explanation.cause, explanation.remedy] {
            assert!(page.text().contains(fragment), "{fragment}");
        }
        for status in [&[code.status()], code.other_statuses()].concat() {
            assert!(page.text().contains(status.as_str()), "{status}");
        }
    }
}

#[tokio::test]
async fn explanations_are_unique() {
    let mut causes: Vec<_> = Code::ALL.iter().map(|code| code.explanation().cause).collect();
    causes.sort_unstable();
    causes.dedup();
    assert_eq!(causes.len(), Code::ALL.len());
}

#[tokio::test]
async fn index_links_codes_in_precedence_order() {
    let shop = open_mode();
    let index = shop.get("/problems").send().await;
    let positions: Vec<_> = Code::ALL.iter().map(|code| index.text().find(code.page())).collect();
    assert!(positions.iter().all(Option::is_some) && positions.is_sorted(), "{positions:?}");
}

#[tokio::test]
async fn unknown_code_returns_404() {
    let shop = open_mode();
    for path in ["/problems/nothing", "/problems/%FF", "/problems/<script>"] {
        if let Ok(uri) = path.parse::<axum::http::Uri>() {
            shop.get(&uri.to_string()).send().await.assert_problem(404, "not_found");
        }
    }
}
