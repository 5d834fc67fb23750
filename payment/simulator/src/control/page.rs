//! HTML for the 3-D Secure page.

use crate::currency::format_amount;
use crate::object::intent::Intent;

/// Renders the page on which the cardholder completes or fails authentication.
pub(super) fn challenge(intent: &Intent) -> String {
    // No escaping is needed: the simulator generates both the amount text and the id.
    let amount = format_amount(intent.amount, &intent.currency);
    let id = &intent.id;
    html(&format!(
        "<h1>3D Secure test page</h1><p>Authenticate the payment of {amount} for <code>{id}</code>?</p>\
         <form method=\"post\"><button name=\"outcome\" value=\"succeed\">Complete authentication</button> \
         <button name=\"outcome\" value=\"fail\">Fail authentication</button></form>"
    ))
}

/// Renders the page shown after authentication.
pub(super) fn done(intent: &Intent) -> String {
    html(&format!(
        "<h1>Done</h1><p>The payment status is <code>{}</code>. You can close this window.</p>",
        intent.status.as_str()
    ))
}

fn html(body: &str) -> String {
    format!(
        "<!doctype html><html lang=\"en\"><meta charset=\"utf-8\"><title>3D Secure</title><body>{body}</body></html>\n"
    )
}
