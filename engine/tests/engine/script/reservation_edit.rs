//! Parses the test script command that edits an unpaid reservation, such as `edit r1 by alice quantity 2` or
//! `edit r1 charge shipping 4.95`.

use engine::{AmountLimits, EditReservation, ExtraChargeKind, ExtraChargeLine, MetadataPatch};

use super::parse;
use super::tokenizer::Tokenizer;

pub(crate) fn parse_reservation_edit(words: &mut Tokenizer<'_>) -> EditReservation {
    let mut edit =
        EditReservation { reservation: words.parse_reservation_id(), ..EditReservation::default() };
    while let Some(word) = words.next_word() {
        match word {
            "by" | "for" => (edit.buyer, edit.is_from_buyer) = (Some(words.parse("a buyer")), word == "by"),
            "contact" => edit.is_contact_details = true,
            "quantity" => edit.quantity = Some(words.parse("units")),
            "keep" => {
                let units = words.parse("units");
                edit.extension.lines.push((words.parse("a product"), units));
            }
            "metadata" => edit.metadata = Some(MetadataPatch::Merge(parse::parse_metadata(words))),
            "clear-metadata" => edit.metadata = Some(MetadataPatch::Clear),
            "expires" => edit.expires_at = Some(words.parse_time()),
            "charge" => {
                edit.charges.get_or_insert_default().get_or_insert_default().push(parse_charge_line(words))
            }
            "included-tax" => edit.included_tax.0 = Some(words.parse_amount()),
            "no-charges" => edit.charges = Some(Some(Vec::new())),
            "unset-charges" => edit.charges = Some(None),
            "limits" => {
                edit.provider_limits =
                    Some(AmountLimits { min: words.parse_amount(), max: words.parse_amount(), step: 1 })
            }
            _ => words.parse_option(word),
        }
    }
    words.options.principal = edit.buyer.as_ref().map(ToString::to_string);
    edit
}

pub(super) fn parse_charge_line(words: &mut Tokenizer<'_>) -> ExtraChargeLine {
    let kind = words.parse_with("shipping, tax, fee or discount", |word| match word {
        "shipping" => Some(ExtraChargeKind::Shipping),
        "tax" => Some(ExtraChargeKind::Tax),
        "fee" => Some(ExtraChargeKind::Fee),
        "discount" => Some(ExtraChargeKind::Discount),
        _ => None,
    });
    ExtraChargeLine {
        kind,
        amount: words.parse_with("an amount like -4.95", |word| word.replace('.', "").parse().ok()),
    }
}
