//! The HTML of the waiting page, which all gates share.

use std::collections::BTreeMap;
use std::sync::{PoisonError, RwLock};

use engine::storefront::Brand;
use serde_json::json;

use crate::handler::context::HandlerContext;
use crate::http::html::{self, HtmlPage, PageHead};

/// The texts that the waiting page uses.
const MESSAGE_PREFIXES: [&str; 7] = ["gate.", "captcha.", "code.", "legal.", "page.", "queue.", "time."];

/// The page after a link and after a form.
#[derive(Default)]
pub(super) struct WaitingPages(RwLock<Option<(Brand, [HtmlPage; 2])>>);

impl WaitingPages {
    pub(super) fn get(&self, context: &HandlerContext, has_unsent_form: bool) -> HtmlPage {
        let brand = context.storefront().brand;
        if let Some((rendered_brand, pages)) = &*self.0.read().unwrap_or_else(PoisonError::into_inner)
            && *rendered_brand == brand
        {
            return pages[usize::from(has_unsent_form)].clone();
        }

        let mut rendered = self.0.write().unwrap_or_else(PoisonError::into_inner);
        rendered.take_if(|(old, _)| *old != brand);
        let (_, pages) = rendered.get_or_insert_with(|| (brand, render(context, brand)));
        pages[usize::from(has_unsent_form)].clone()
    }
}

fn render(context: &HandlerContext, brand: Brand) -> [HtmlPage; 2] {
    let config = &context.waiting_page;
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
        html::render_proxied_app(&context.assets, &head, "gate", &data.to_string(), &policy)
    })
}
