//! The HTML of the waiting page, which all gates share.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use engine::storefront::Brand;
use serde_json::json;

use crate::handler::context::HandlerContext;
use crate::handler::sale_page_config::SalePageConfig;
use crate::http::assets::Assets;
use crate::http::html::{self, HtmlPage, PageHead};

/// The texts that the waiting page uses.
const MESSAGE_PREFIXES: [&str; 7] = ["gate.", "captcha.", "code.", "legal.", "page.", "queue.", "time."];

pub(crate) struct WaitingPages {
    config: SalePageConfig,
    /// The page after a link and after a form.
    rendered: Mutex<Option<(Brand, [HtmlPage; 2])>>,
}

impl WaitingPages {
    pub(crate) fn new(config: SalePageConfig) -> WaitingPages {
        WaitingPages { config, rendered: Mutex::default() }
    }
}

impl HandlerContext {
    pub(super) fn waiting_page(&self, has_unsent_form: bool) -> HtmlPage {
        let WaitingPages { config, rendered } =
            &**self.resources.get::<Arc<WaitingPages>>().expect("the gateway adds it");
        let brand = self.storefront().brand;
        let mut rendered = rendered.lock().unwrap_or_else(PoisonError::into_inner);
        rendered.take_if(|(old, _)| *old != brand);
        let (_, pages) = rendered.get_or_insert_with(|| (brand, render(config, brand, &self.assets)));
        pages[usize::from(has_unsent_form)].clone()
    }
}

fn render(config: &SalePageConfig, brand: Brand, assets: &Assets) -> [HtmlPage; 2] {
    let (language, messages) = config.messages(None);
    let messages = BTreeMap::from_iter(
        messages.iter().filter(|(key, _)| MESSAGE_PREFIXES.iter().any(|it| key.starts_with(it))),
    );
    // Sending a form again follows the site's redirects, which can lead anywhere.
    let policy = config.content_security_policy().without("form-action");
    [false, true].map(|has_unsent_form| {
        let data = json!({
            "shop": config.profile.with_brand(brand, "."),
            "captcha": config.captcha,
            "messages": messages,
            "unsent_form": has_unsent_form,
        });
        let head = PageHead {
            title: config.profile.name.as_deref().unwrap_or("Waiting room"),
            language,
            preview: None,
        };
        html::render_proxied_app(assets, &head, "gate", &data.to_string(), &policy)
    })
}
