//! Uses each feature over HTTP, before and after a running cluster activates its rules version.

mod case;
mod rules_3;
mod rules_4;
mod rules_5;
mod rules_6;
mod rules_7;
mod rules_8;

use std::fs;
use std::panic::AssertUnwindSafe;

use cluster::invariants::check_cluster_state;
use cluster::{Cluster, ClusterSettings, NODE_IDS, PaymentProviderSimulator, wait_until};
use engine::{Feature, MAX_STATE_MACHINE_VERSION};
use futures_util::FutureExt;
use futures_util::future::join_all;

use self::case::Case;
use super::TIMEOUT;
use crate::e2e::sign_in::with_sign_in_by_email;

/// `upgrade.rs` covers the step to this version, with the released binary.
const OLDEST_VERSION: u16 = 2;
/// The node that holds the cluster back. The others keep running, so they must notice each activation.
const OLD_NODE: u64 = 3;
const RULES_VARIABLE: &str = "FLASHSALE_INJECTED_RULES";

/// There is no wildcard arm, so a new feature does not compile without a case.
#[deny(clippy::wildcard_enum_match_arm, clippy::match_wildcard_for_single_variants)]
async fn run(feature: Feature, case: &Case<'_>) {
    match feature {
        Feature::Archive
        | Feature::CatalogEdits
        | Feature::ClusterLayout
        | Feature::Erasure
        | Feature::FairAccess
        | Feature::HoldEdits
        | Feature::Journal
        | Feature::Lanes
        | Feature::LongHolds
        | Feature::LongIds
        | Feature::PaymentOptions
        | Feature::PaymentSync
        | Feature::Returns => panic!("{feature:?} needs a case"),
        Feature::AccessCodes => rules_3::access_codes(case).await,
        Feature::ActivityLog => rules_3::activity_log(case).await,
        Feature::AddressChanges => rules_3::address_changes(case).await,
        Feature::Articles => rules_3::articles(case).await,
        Feature::CardLimits => rules_3::card_limits(case).await,
        Feature::Carts => rules_3::carts(case).await,
        Feature::DrawPostponement => rules_3::draw_postponement(case).await,
        Feature::EntryLists => rules_3::entry_lists(case).await,
        Feature::ForcedErasure => rules_3::forced_erasure(case).await,
        Feature::FreeCancellation => rules_3::free_cancellation(case).await,
        Feature::KeyedJoins => rules_3::keyed_joins(case).await,
        Feature::LowerWaitlistQuantity => rules_3::lower_waitlist_quantity(case).await,
        Feature::OrderCorrections => rules_3::order_corrections(case).await,
        Feature::OrderSearch => rules_3::order_search(case).await,
        Feature::PaymentItems => rules_3::payment_items(case).await,
        Feature::PresaleKeepsPlace => rules_3::presale_keeps_place(case).await,
        Feature::QueueDepartures => rules_3::queue_departures(case).await,
        Feature::Quotas => rules_3::quotas(case).await,
        Feature::Recovery => rules_3::recovery(case).await,
        Feature::RefusalRounds => rules_3::refusal_rounds(case).await,
        Feature::Reports => rules_3::reports(case).await,
        Feature::Revocations => rules_3::revocations(case).await,
        Feature::SaleCancellation => rules_3::sale_cancellation(case).await,
        Feature::SaleSettings => rules_3::sale_settings(case).await,
        Feature::SignIn => rules_3::sign_in(case).await,
        Feature::Withdrawals => rules_3::withdrawals(case).await,
        Feature::ArticleLimits => rules_4::article_limits(case).await,
        Feature::CancelledEntries => rules_4::cancelled_entries(case).await,
        Feature::ConfirmOptions => rules_4::confirm_options(case).await,
        Feature::CountryDomains => rules_4::country_domains(case).await,
        Feature::FreeCancellationLimit => rules_4::free_cancellation_limit(case).await,
        Feature::FreeCartLines => rules_4::free_cart_lines(case).await,
        Feature::Gates => rules_4::gates(case).await,
        Feature::IncludedTax => rules_4::included_tax(case).await,
        Feature::KeptConsent => rules_4::kept_consent(case).await,
        Feature::LineRefunds => rules_4::line_refunds(case).await,
        Feature::MinimalReplies => rules_4::minimal_replies(case).await,
        Feature::NoDelivery => rules_4::no_delivery(case).await,
        Feature::OrderCodeSets => rules_4::order_code_sets(case).await,
        Feature::OrderNotes => rules_4::order_notes(case).await,
        Feature::PaymentLines => rules_4::payment_lines(case).await,
        Feature::ProductPositions => rules_4::product_positions(case).await,
        Feature::QueueRescheduling => rules_4::queue_rescheduling(case).await,
        Feature::QuotaSellOut => rules_4::quota_sell_out(case).await,
        Feature::ResentConfirmations => rules_4::resent_confirmations(case).await,
        Feature::ReusableCodes => rules_4::reusable_codes(case).await,
        Feature::RevocableStreamTickets => rules_4::revocable_stream_tickets(case).await,
        Feature::StaffTokens => rules_4::staff_tokens(case).await,
        Feature::Storefront => rules_4::storefront(case).await,
        Feature::TrustedEmail => rules_4::trusted_email(case).await,
        Feature::UnpaidCancellations => rules_4::unpaid_cancellations(case).await,
        Feature::UrgentDisputes => rules_4::urgent_disputes(case).await,
        Feature::CrowdRounds => rules_5::crowd_rounds(case).await,
        Feature::DrawEntrants => rules_5::draw_entrants(case).await,
        Feature::GateOptions => rules_5::gate_options(case).await,
        Feature::HoldRuns => rules_5::hold_runs(case).await,
        Feature::LatePayments => rules_5::late_payments(case).await,
        Feature::PacedExpiry => rules_5::paced_expiry(case).await,
        Feature::RestockOnce => rules_5::restock_once(case).await,
        Feature::Shortfalls => rules_5::shortfalls(case).await,
        Feature::StockTokens => rules_5::stock_tokens(case).await,
        Feature::DrawMailboxes => rules_6::draw_mailboxes(case).await,
        Feature::ExactRestocks => rules_6::exact_restocks(case).await,
        Feature::GateTurns => rules_6::gate_turns(case).await,
        // Only the logs of earlier releases have such commands.
        Feature::PinnedResults => {}
        Feature::ProtectedPayments => rules_6::protected_payments(case).await,
        Feature::RepeatedCheckouts => rules_6::repeated_checkouts(case).await,
        Feature::SelfHealing => rules_6::self_healing(case).await,
        Feature::SharedPayments => rules_6::shared_payments(case).await,
        Feature::LossNotices => rules_7::loss_notices(case).await,
        Feature::HealingAborts => rules_7::healing_aborts(case).await,
        Feature::OrderMarks => rules_7::order_marks(case).await,
        Feature::ShopIds => rules_7::shop_ids(case).await,
        Feature::UnknownRefunds => rules_7::unknown_refunds(case).await,
        Feature::WaitedAttempts => rules_7::waited_attempts(case).await,
        Feature::WholeSales => rules_7::whole_sales(case).await,
        Feature::CartEdits => rules_7::cart_edits(case).await,
        Feature::PacedShuffles => rules_7::paced_shuffles(case).await,
        Feature::MatchedReturns => rules_8::matched_returns(case).await,
        Feature::UsedKeys => rules_8::used_keys(case).await,
        Feature::ExpectedRefunds => rules_8::expected_refunds(case).await,
        Feature::Clearances => rules_8::clearances(case).await,
        Feature::SafeDefaults => rules_8::safe_defaults(case).await,
    }
}

async fn run_cases(cluster: &Cluster, provider: &PaymentProviderSimulator, version: u16, is_active: bool) {
    let features = Feature::ALL.iter().filter(|feature| feature.version() == version);
    let failures = join_all(features.map(async |&feature| {
        let case = Case::start(cluster, provider, feature, is_active).await;
        AssertUnwindSafe(Box::pin(run(feature, &case))).catch_unwind().await.err().map(|_| feature)
    }));

    let failed = Vec::from_iter(failures.await.into_iter().flatten());
    assert_eq!(failed, [], "these cases failed; their rules were active: {is_active}");
}

async fn await_rules(cluster: &Cluster, version: u16) {
    let sum = u64::from(version * cluster.shard_count());
    for node in NODE_IDS {
        wait_until(&format!("node {node} has rules {version}"), TIMEOUT, async || {
            cluster.api.metric_sum(node, "flashsale_rules", "").await == Some(sum)
        })
        .await;
    }
}

/// Adds sign-in, mail, the sale page, and a token for each case to revoke.
fn configure(cluster: &Cluster) {
    let names = [Feature::Revocations, Feature::RevocableStreamTickets]
        .into_iter()
        .flat_map(|feature| [false, true].map(|is_active| Case::name(feature, is_active)));
    let tokens =
        Vec::from_iter(names.map(|name| format!("{{ name = \"{name}\", token = \"token-of-{name}\" }}")));

    let config = fs::read_to_string(cluster.config_path()).expect("readable");
    let config = with_sign_in_by_email(&config)
        .replace("[auth.tokens]\n", &format!("[auth.tokens]\nsupport = [{}]\n", tokens.join(", ")))
        .replace(
            "[shop]\n",
            "[shop]\nenabled = true\nwithdrawal_url = \"https://shop.example/withdrawal\"\n",
        );
    fs::write(cluster.config_path(), config).expect("writable");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_feature_starts_with_its_rules_version() {
    let mut cluster = Cluster::prepare(ClusterSettings::with_payment_provider());
    configure(&cluster);
    let provider = PaymentProviderSimulator::start(&cluster, "").await;
    cluster.node(OLD_NODE).set_env(RULES_VARIABLE, OLDEST_VERSION);
    cluster.start_all().await;
    await_rules(&cluster, OLDEST_VERSION).await;

    for version in OLDEST_VERSION + 1..=MAX_STATE_MACHINE_VERSION {
        run_cases(&cluster, &provider, version, false).await;

        cluster.stop(OLD_NODE).await;
        cluster.node(OLD_NODE).set_env(RULES_VARIABLE, version);
        cluster.start_and_wait(&[OLD_NODE]).await;
        await_rules(&cluster, version).await;

        run_cases(&cluster, &provider, version, true).await;
    }

    check_cluster_state(&cluster, &[]).await;
}
