//! Parsers and limits for product data. The CLI's `product` commands use them, and so does the server when it
//! previews a catalog import.

use catalog::StockMeaning;
use jiff::Timestamp;
use jiff::tz::TimeZone;

/// Parses a time, or the word `now`.
pub fn parse_time(text: &str, zone: Option<&TimeZone>) -> Result<Timestamp, catalog::time::Error> {
    if text.eq_ignore_ascii_case("now") { Ok(now()) } else { catalog::time::parse(text, zone) }
}

pub fn now() -> Timestamp {
    Timestamp::UNIX_EPOCH + telemetry::wall_clock::now()
}

/// Parses whether the stock figures in an imported file include sold units (`total`) or not (`on-hand`).
pub fn parse_stock_meaning(text: &str) -> Result<StockMeaning, &'static str> {
    match text {
        "total" => Ok(StockMeaning::Total),
        "on-hand" | "on_hand" => Ok(StockMeaning::OnHand),
        _ => Err("expected total or on-hand"),
    }
}

pub fn parse_decimal_separator(text: &str) -> Result<char, &'static str> {
    match text {
        "point" | "." => Ok('.'),
        "comma" | "," => Ok(','),
        _ => Err("expected point or comma"),
    }
}
