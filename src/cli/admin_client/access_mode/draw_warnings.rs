//! Warns of product settings with which a draw's winners or runners-up would miss their units.

use api_model::ProductJson;
use engine::{PaymentMode, ProductStatus};

use super::display::format_seconds;
use crate::output;

/// Entrants do not wait on the page, so they need time to notice a mail.
const ADVISED_SECONDS_MIN: u64 = 3_600;

/// `winner_seconds` is the draw's own time to pay, which runners-up do not get.
pub(super) fn print(group: &str, products: &[ProductJson], winner_seconds: Option<u64>) {
    let mut faults =
        products.iter().filter_map(|product| Some((&product.id, window_fault(product, winner_seconds)?)));
    if let Some((id, fault)) = faults.next() {
        let others = match faults.count() {
            0 => String::new(),
            count => format!(", likewise for {count} more of the group's products"),
        };
        output::print_note(format_args!(
            "warning: {fault}; before entries close, run `flashsale product update {id} --offer-seconds 12h`{others}, \
             and leave that flag off the draw"
        ));
    }

    if let Some(product) = products.iter().find(|product| product.status == ProductStatus::Paused) {
        output::print_note(format_args!(
            "warning: {} is paused, so runners-up get no offers; run `flashsale product resume --group {group}`",
            product.id
        ));
    }
}

fn window_fault(product: &ProductJson, winner_seconds: Option<u64>) -> Option<String> {
    if product.payment == PaymentMode::None {
        return None;
    }

    let seconds = product.offer_seconds.unwrap_or(product.hold_seconds);
    let window = format_seconds(seconds);
    match winner_seconds.filter(|&winners| winners != seconds).map(format_seconds) {
        Some(winners) => Some(format!("winners have {winners} to pay, but runners-up have {window}")),
        None => (seconds < ADVISED_SECONDS_MIN).then(|| format!("winners have only {window} to pay")),
    }
}
