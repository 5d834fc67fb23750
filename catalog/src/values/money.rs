//! Converts between stored amounts (minor units) and prices as people write them (major units).

fn find_iso_currency(currency: &str) -> Option<iso_currency::Currency> {
    iso_currency::Currency::from_code(&currency.to_ascii_uppercase())
}

/// The number of decimals in a stored amount, or `None` if `currency` is not an ISO 4217 currency.
///
/// Amounts go to Stripe unchanged, so Stripe's exceptions override ISO 4217:
/// <https://docs.stripe.com/currencies#special-cases>.
pub fn decimal_places(currency: &str) -> Option<usize> {
    match find_iso_currency(currency)? {
        iso_currency::Currency::ISK | iso_currency::Currency::UGX => Some(2),
        iso_currency::Currency::MGA => Some(0),
        other => other.exponent().map(usize::from),
    }
}

/// Formats an amount in major units: `0.99`. Uses Stripe's default of two decimals for an unknown currency.
pub fn format_major_units(amount: u64, currency: &str) -> String {
    let decimals = decimal_places(currency).unwrap_or(2);
    let mut digits = format!("{amount:0width$}", width = decimals + 1);
    if decimals > 0 {
        digits.insert(digits.len() - decimals, '.');
    }
    digits
}

/// Formats an amount with its currency: `0.99 EUR`.
pub fn format_with_currency(amount: u64, currency: &str) -> String {
    format!("{} {}", format_major_units(amount, currency), currency.to_ascii_uppercase())
}

/// Converts an ISO 4217 code or an unambiguous currency symbol to the lowercase code.
pub(crate) fn parse_currency(code: &str) -> Result<String, String> {
    currency_for_code_or_symbol(code)
        .ok_or_else(|| format!("{code:?} is not an ISO 4217 currency; use a code such as EUR or USD"))
}

/// The currency that a code or an unambiguous symbol stands for.
pub(crate) fn currency_for_code_or_symbol(symbol: &str) -> Option<String> {
    let code = match symbol {
        "€" => "eur",
        "£" => "gbp",
        "₹" => "inr",
        "zł" => "pln",
        "US$" => "usd",
        "CA$" => "cad",
        "A$" | "AU$" => "aud",
        "NZ$" => "nzd",
        "R$" => "brl",
        code => code,
    };
    decimal_places(code).map(|_| code.to_ascii_lowercase())
}

/// Whether a price in `currency` can be written with `symbol`.
pub(crate) fn accepts_symbol(currency: &str, symbol: &str) -> bool {
    let symbol = symbol.trim_end_matches('.');
    let iso_symbol = find_iso_currency(currency).map(|currency| currency.symbol().symbol).unwrap_or_default();
    currency_for_code_or_symbol(symbol).as_deref() == Some(currency)
        || iso_symbol.trim_end_matches('.').eq_ignore_ascii_case(symbol)
        || (symbol == "$" && iso_symbol.contains('$'))
        || matches!(
            (currency, symbol),
            ("chf", "Fr")
                | ("jpy", "円" | "￥")
                | ("cny", "元" | "￥")
                | ("inr", "Rs")
                | ("ron", "lei")
                | ("cad", "C$")
        )
}

/// Splits a price into its number and the currency symbols before and after it, which may be empty.
pub(crate) fn split_number_and_symbols(price: &str) -> (&str, [&str; 2]) {
    let is_numeric = |c: char| c.is_ascii_digit() || ".,+-−–()".contains(c);
    if !price.contains(|c: char| c.is_ascii_digit()) {
        return (price, ["", ""]);
    }
    let (before, mut rest) = price.split_at(price.find(is_numeric).unwrap_or(0));
    // The point in `Rs.50` ends an abbreviation; the point in `$.50` starts the decimals.
    if before.ends_with(char::is_alphabetic) && decimal_places(before).is_none() {
        rest = rest.strip_prefix('.').unwrap_or(rest);
    }
    let (number, after) = rest.split_at(rest.rfind(|c: char| c.is_ascii_digit()).map_or(0, |last| last + 1));
    // Drop the dash in a price such as `19,-`. It stands for zero cents and is not a currency symbol.
    let after = [",-", ".-", ",–", ".–"].iter().find_map(|dash| after.strip_prefix(dash)).unwrap_or(after);
    (number.trim(), [before.trim(), after.trim()])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn amounts_use_stripes_decimal_places() {
        assert_eq!(format_with_currency(99, "eur"), "0.99 EUR");
        for (codes, expected) in [
            ("bif clp djf gnf jpy kmf krw mga pyg rwf vnd vuv xaf xof xpf", "500"),
            ("usd isk ugx huf twd eru", "5.00"),
            ("bhd jod kwd omr tnd", "0.500"),
        ] {
            for code in codes.split(' ') {
                assert_eq!(format_major_units(500, code), expected, "{code}");
            }
        }
    }
}
