//! Supported currencies, their amount limits, and amount formatting for messages.

/// Maximum card payment in minor units: twelve digits in every currency.
pub(crate) const AMOUNT_MAX: i64 = 10_i64.pow(12) - 1;
/// Maximum payment with American Express: nine digits.
pub(crate) const AMEX_AMOUNT_MAX: i64 = 10_i64.pow(9) - 1;

/// Currencies that Stripe supports.
const CURRENCIES: &str = "usd aed afn all amd ang aoa ars aud awg azn bam bbd bdt bgn bhd bif bmd bnd bob brl bsd bwp \
    byn bzd cad cdf chf clp cny cop crc cve czk djf dkk dop dzd egp etb eur fjd fkp gbp gel gip gmd gnf gtq gyd hkd \
    hnl htg huf idr ils inr isk jmd jod jpy kes kgs khr kmf krw kwd kyd kzt lak lbp lkr lrd lsl mad mdl mga mkd mmk mnt mop \
    mur mvr mwk mxn myr mzn nad ngn nio nok npr nzd omr pab pen pgk php pkr pln pyg qar ron rsd rub rwf sar sbd scr sek \
    sgd shp sle sos srd std szl thb tjs tnd top try ttd twd tzs uah ugx uyu uzs vnd vuv wst xaf xcd xcg xof xpf yer zar zmw";

/// Currencies without minor units.
const ZERO_DECIMAL_CURRENCIES: &[&str] = &[
    "bif", "clp", "djf", "gnf", "jpy", "kmf", "krw", "mga", "pyg", "rwf", "vnd", "vuv", "xaf", "xof", "xpf",
];

/// Currencies with three decimals, the last of which must be 0.
const THREE_DECIMAL_CURRENCIES: &[&str] = &["bhd", "jod", "kwd", "omr", "tnd"];

/// Returns the number that amounts must be a multiple of. ISK and UGX have no minor units, but Stripe still
/// expresses them in hundredths.
pub(crate) fn amount_increment(currency: &str) -> i64 {
    match currency {
        "isk" | "ugx" => 100,
        _ if THREE_DECIMAL_CURRENCIES.contains(&currency) => 10,
        _ => 1,
    }
}

/// Returns whether the lowercase currency code is supported.
pub(crate) fn is_supported(currency: &str) -> bool {
    currency.len() == 3 && CURRENCIES.split_whitespace().any(|supported| supported == currency)
}

/// Returns the minimum payment amount in minor units, or 1 if Stripe documents none.
pub(crate) fn amount_min(currency: &str) -> i64 {
    match currency {
        "usd" | "ars" | "aud" | "brl" | "cad" | "chf" | "cop" | "eur" | "idr" | "ils" | "inr" | "jpy"
        | "krw" | "nzd" | "php" | "rub" | "sgd" | "zar" => 50,
        "gbp" => 30,
        "dkk" => 250,
        "nok" | "sek" => 300,
        "hkd" => 400,
        "mxn" | "thb" => 1_000,
        "czk" => 1_500,
        "huf" => 17_500,
        "aed" | "myr" | "pln" | "ron" => 200,
        _ => 1,
    }
}

/// Formats an amount for a message: `$12.34`, `¥500`, `12.34 nok`.
pub(crate) fn format_amount(amount: i64, currency: &str) -> String {
    let number = if ZERO_DECIMAL_CURRENCIES.contains(&currency) {
        amount.to_string()
    } else if THREE_DECIMAL_CURRENCIES.contains(&currency) {
        format!("{}.{:03}", amount / 1_000, (amount % 1_000).abs())
    } else {
        format!("{}.{:02}", amount / 100, (amount % 100).abs())
    };
    match currency {
        "usd" => format!("${number}"),
        "eur" => format!("€{number}"),
        "gbp" => format!("£{number}"),
        "jpy" => format!("¥{number}"),
        _ => format!("{number} {currency}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn formats_amounts_and_recognizes_currencies() {
        assert_eq!(format_amount(1234, "usd"), "$12.34");
        assert_eq!(format_amount(500, "jpy"), "¥500");
        assert_eq!(format_amount(5, "nok"), "0.05 nok");
        assert_eq!(format_amount(1_230, "kwd"), "1.230 kwd");
        assert!(
            is_supported("usd")
                && is_supported("zmw")
                && !is_supported("xxx")
                && !is_supported("usd aed")
                && !is_supported("")
        );
    }
}
