//! The kinds of mail, and how a new one fits into a configuration that predates it.

use serde::Serialize;

/// The last kind that was released as on unless `mail.disabled` lists it.
const LAST_INDEPENDENT_KIND: Kind = Kind::WithdrawalNotice;

/// Oldest first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Kind {
    #[default]
    SignIn,
    Confirmation,
    Expired,
    Turn,
    Offer,
    DrawWin,
    DrawLoss,
    Refund,
    Withdrawal,
    SaleCancellation,
    WaitCancellation,
    OrderCancellation,
    /// To the seller.
    WithdrawalNotice,
    Exchange,
}

impl Kind {
    pub const ALL: [Kind; 14] = [
        Kind::SignIn,
        Kind::Confirmation,
        Kind::Expired,
        Kind::Turn,
        Kind::Offer,
        Kind::DrawWin,
        Kind::DrawLoss,
        Kind::Refund,
        Kind::Withdrawal,
        Kind::SaleCancellation,
        Kind::WaitCancellation,
        Kind::OrderCancellation,
        Kind::WithdrawalNotice,
        Kind::Exchange,
    ];

    pub fn name(self) -> &'static str {
        match self {
            Kind::SignIn => "sign_in",
            Kind::Confirmation => "confirmation",
            Kind::Expired => "expired",
            Kind::Turn => "turn",
            Kind::Offer => "offer",
            Kind::DrawWin => "draw_win",
            Kind::DrawLoss => "draw_loss",
            Kind::Refund => "refund",
            Kind::Withdrawal => "withdrawal",
            Kind::SaleCancellation => "sale_cancellation",
            Kind::WaitCancellation => "wait_cancellation",
            Kind::WithdrawalNotice => "withdrawal_notice",
            Kind::OrderCancellation => "order_cancellation",
            Kind::Exchange => "exchange",
        }
    }

    /// Returns the most similar kind that existed before this one. Only the first ten have none.
    pub(super) fn nearest_older(self) -> Option<Kind> {
        match self {
            Kind::SignIn
            | Kind::Confirmation
            | Kind::Expired
            | Kind::Turn
            | Kind::Offer
            | Kind::DrawWin
            | Kind::DrawLoss
            | Kind::Refund
            | Kind::Withdrawal
            | Kind::SaleCancellation => None,
            Kind::WaitCancellation => Some(Kind::SaleCancellation),
            Kind::OrderCancellation => Some(Kind::Refund),
            Kind::WithdrawalNotice => Some(Kind::Withdrawal),
            Kind::Exchange => Some(Kind::Confirmation),
        }
    }

    /// Returns the kinds that are off, given `mail.disabled` and `mail.also_send`. A shop that has turned a kind off
    /// probably sends such mail itself, so an upgrade must not start a similar one.
    pub fn all_disabled(listed: &[Kind], also_send: &[Kind]) -> Vec<Kind> {
        disabled_kinds(listed, also_send, LAST_INDEPENDENT_KIND)
    }
}

fn disabled_kinds(listed: &[Kind], also_send: &[Kind], last_independent: Kind) -> Vec<Kind> {
    let mut disabled = Vec::new();
    for kind in Kind::ALL {
        let follows_older = kind > last_independent && !also_send.contains(&kind);
        let is_older_disabled = kind.nearest_older().is_some_and(|older| disabled.contains(&older));
        if listed.contains(&kind) || (follows_older && is_older_disabled) {
            disabled.push(kind);
        }
    }
    disabled
}

#[cfg(test)]
mod tests {
    use super::Kind::{OrderCancellation, Refund, SaleCancellation};
    use super::*;

    #[test]
    fn each_added_kind_names_an_older_one_and_follows_it_unless_0_4_0_sent_it() {
        assert!(Kind::ALL.is_sorted());
        assert_eq!(Kind::ALL[12], Kind::WithdrawalNotice, "add a kind at the end");
        for (index, kind) in Kind::ALL.into_iter().enumerate().skip(10) {
            let older = kind.nearest_older().filter(|older| *older < kind).expect("an older kind");
            assert_eq!(Kind::all_disabled(&[older], &[]).contains(&kind), index > 12, "{kind:?}");
        }
    }

    #[test]
    fn following_kind_is_off_with_its_older_kind_until_it_is_asked_for() {
        let is_off = |listed, also_send| {
            disabled_kinds(listed, also_send, SaleCancellation).contains(&OrderCancellation)
        };
        assert!(!is_off(&[], &[]));
        assert!(is_off(&[Refund], &[]));
        assert!(!is_off(&[Refund], &[OrderCancellation]));
        assert!(is_off(&[OrderCancellation], &[OrderCancellation]));
    }
}
