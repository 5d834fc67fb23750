//! Currencies and amounts that the payment provider accepts in one payment.
//!
//! Amounts are in Stripe's unit, which is the ISO 4217 minor unit except for ISK and UGX.
//!
//! The minimums, the maximum and the handling of ISK and UGX follow <https://docs.stripe.com/currencies>. The
//! list of currencies and the handling of three-decimal currencies come from secondary sources. Stripe's own
//! list depends on the country of the Stripe account. When in doubt, prefer a lax limit: a limit that is too
//! strict loses a sale, whereas a limit that is too lax only means that Stripe refuses the payment later.

use engine::{AmountLimits, Currency};

/// Supported currency codes, sorted.
const SUPPORTED_CURRENCIES: &str = "aed afn all amd ang aoa ars aud awg azn bam bbd bdt bgn bhd bif bmd bnd bob brl bsd bwp byn bzd \
    cad cdf chf clp cny cop crc cve czk djf dkk dop dzd egp etb eur fjd fkp gbp gel gip gmd gnf gtq gyd hkd hnl htg huf idr \
    ils inr isk jmd jod jpy kes kgs khr kmf krw kwd kyd kzt lak lbp lkr lrd lsl mad mdl mga mkd mmk mnt mop mur mvr mwk mxn \
    myr mzn nad ngn nio nok npr nzd omr pab pen pgk php pkr pln pyg qar ron rsd rub rwf sar sbd scr sek sgd shp sle sos srd \
    std szl thb tjs tnd top try ttd twd tzs uah ugx usd uyu uzs vnd vuv wst xaf xcd xcg xof xpf yer zar zmw";

/// Minimum payment in each currency, assuming that the Stripe account is paid out in that currency. A payment
/// in another currency must reach the payout currency's minimum after conversion, which only Stripe can
/// check.
const MINIMUM_AMOUNTS: &[(&str, u64)] = &[
    ("aed", 200),
    ("ars", 50),
    ("aud", 50),
    ("brl", 50),
    ("cad", 50),
    ("chf", 50),
    ("cop", 50),
    ("czk", 1_500),
    ("dkk", 250),
    ("eur", 50),
    ("gbp", 30),
    ("hkd", 400),
    ("huf", 17_500),
    ("idr", 50),
    ("ils", 50),
    ("inr", 50),
    ("jpy", 50),
    ("krw", 50),
    ("mxn", 1_000),
    ("myr", 200),
    ("nok", 300),
    ("nzd", 50),
    ("php", 50),
    ("pln", 200),
    ("ron", 200),
    ("rub", 50),
    ("sek", 300),
    ("sgd", 50),
    ("thb", 1_000),
    ("usd", 50),
    ("zar", 50),
];

/// Maximum card payment in every currency: twelve digits. American Express (nine digits) and other payment
/// methods (mostly eight) allow less. The highest limit is used because the payment method is unknown when a
/// price is set.
const AMOUNT_MAX: u64 = 999_999_999_999;

/// Currencies with three decimals. Stripe requires the last decimal to be 0.
const MULTIPLE_OF_10_CURRENCIES: &[&str] = &["bhd", "jod", "kwd", "omr", "tnd"];
/// Currencies that have no decimals, but that Stripe counts in hundredths.
const MULTIPLE_OF_100_CURRENCIES: &[&str] = &["isk", "ugx"];

/// Returns the limits on one payment in `currency`, or `None` if the provider does not support it.
pub fn amount_limits(currency: Currency) -> Option<AmountLimits> {
    let code = currency.to_string();
    if !SUPPORTED_CURRENCIES.split_whitespace().any(|supported| supported == code) {
        return None;
    }
    let step = match code.as_str() {
        code if MULTIPLE_OF_10_CURRENCIES.contains(&code) => 10,
        code if MULTIPLE_OF_100_CURRENCIES.contains(&code) => 100,
        _ => 1,
    };
    let min = MINIMUM_AMOUNTS.iter().find(|(listed, _)| *listed == code).map_or(step, |(_, min)| *min);
    Some(AmountLimits { min, max: AMOUNT_MAX, step })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn min_max_step(code: &str) -> Option<(u64, u64, u64)> {
        let limits = amount_limits(code.parse().expect("a code"))?;
        Some((limits.min, limits.max, limits.step))
    }

    #[test]
    fn limits_depend_on_currency() {
        for (code, min, step) in [
            ("usd", 50, 1),
            ("gbp", 30, 1),
            ("vnd", 1, 1),
            ("kwd", 10, 10),
            ("isk", 100, 100),
            ("ugx", 100, 100),
            // Stripe requires multiples of 100 in HUF and TWD only for payouts, not for payments.
            ("huf", 17_500, 1),
            ("twd", 1, 1),
        ] {
            assert_eq!(min_max_step(code), Some((min, 999_999_999_999, step)), "{code}");
        }
        for code in ["ars", "cop", "idr", "ils", "krw", "php", "rub", "zar"] {
            assert_eq!(min_max_step(code).map(|(min, ..)| min), Some(50), "{code}");
        }
        assert_eq!((min_max_step("xxx"), min_max_step("aaa")), (None, None));
    }

    #[test]
    fn cards_allow_ordinary_prices_of_more_than_eight_digits() {
        for (code, major_units) in [("cop", 1_200_000), ("ars", 2_500_000), ("uzs", 15_000_000)] {
            let (min, max, _) = min_max_step(code).expect("a supported currency");
            assert!((min..=max).contains(&(major_units * 100)), "{code}");
        }
    }

    #[test]
    fn tables_list_only_supported_currencies() {
        let codes = MINIMUM_AMOUNTS
            .iter()
            .map(|(code, _)| code)
            .chain(MULTIPLE_OF_10_CURRENCIES)
            .chain(MULTIPLE_OF_100_CURRENCIES);
        for code in codes {
            assert!(min_max_step(code).is_some(), "{code}");
        }
        assert!(
            SUPPORTED_CURRENCIES.split_whitespace().is_sorted_by(|a, b| a < b),
            "the currency list must be sorted so that duplicates are visible"
        );
    }
}
