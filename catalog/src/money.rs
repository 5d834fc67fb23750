//! Converts between stored amounts (minor units) and prices as people write them (major units).

fn iso(currency: &str) -> Option<iso_currency::Currency> {
    iso_currency::Currency::from_code(&currency.to_ascii_uppercase())
}

/// The number of decimals in a stored amount, or `None` if `currency` is not an ISO 4217 currency.
///
/// Amounts go to Stripe unchanged, so its exceptions override ISO 4217: <https://docs.stripe.com/currencies#special-cases>.
pub fn exponent(currency: &str) -> Option<usize> {
    match iso(currency)? {
        iso_currency::Currency::ISK | iso_currency::Currency::UGX => Some(2),
        iso_currency::Currency::MGA => Some(0),
        other => other.exponent().map(usize::from),
    }
}

/// Formats an amount in major units: `0.99`. An unknown currency has two decimals, which is Stripe's default.
pub fn major_units(amount: u64, currency: &str) -> String {
    let decimals = exponent(currency).unwrap_or(2);
    let mut digits = format!("{amount:0width$}", width = decimals + 1);
    if decimals > 0 {
        digits.insert(digits.len() - decimals, '.');
    }
    digits
}

/// Formats an amount with its currency: `0.99 EUR`.
pub fn display(amount: u64, currency: &str) -> String {
    format!("{} {}", major_units(amount, currency), currency.to_ascii_uppercase())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn amounts_use_stripes_exponents() {
        assert_eq!(display(99, "eur"), "0.99 EUR");
        for (codes, shown) in [
            ("bif clp djf gnf jpy kmf krw mga pyg rwf vnd vuv xaf xof xpf", "500"),
            ("usd isk ugx huf twd eru", "5.00"),
            ("bhd jod kwd omr tnd", "0.500"),
        ] {
            for code in codes.split(' ') {
                assert_eq!(major_units(500, code), shown, "{code}");
            }
        }
    }
}
