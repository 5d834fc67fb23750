//! Limits on command inputs and shard state. Out-of-range values are refused before they are used.

use super::time::DurationMillis;

/// Maximum stock of one product.
pub const STOCK_MAX: u64 = 1_000_000_000;
/// Maximum units in one reservation request.
pub const QUANTITY_MAX: u32 = 1_000_000;
/// Maximum unit price, in minor units. A total for [`QUANTITY_MAX`] units is below 2^53, so it is exact in
/// JSON.
pub const UNIT_PRICE_MAX: u64 = 5_000_000_000;
/// Minimum duration of a hold, and of a buyer's turn to reserve after queueing.
pub const HOLD_DURATION_MIN: DurationMillis = DurationMillis::from_secs(1);
/// Maximum hold duration, unless the merchant collects the payment outside flashsale.
pub const HOLD_DURATION_MAX: DurationMillis = DurationMillis::from_secs(86_400);

/// Maximum hold duration if the merchant collects the payment. A bank transfer can take this long.
pub const EXTERNAL_HOLD_DURATION_MAX: DurationMillis = DurationMillis::from_secs(14 * 86_400);
/// The least time to pay after a draw that sets none. Entrants do not wait on the page, so they must notice a mail.
pub const DRAW_OFFER_DURATION: DurationMillis = DurationMillis::from_secs(12 * 3_600);

/// Maximum number of extra charges, such as shipping or tax, on one reservation.
pub const EXTRA_CHARGES_MAX: usize = 20;

/// Maximum magnitude of one extra charge, in minor units. Totals stay below 2^53, so they are exact in JSON.
pub const EXTRA_CHARGE_AMOUNT_MAX: i64 = 10_000_000_000_000;
/// Time after a hold expires during which a payment that the merchant is collecting can still be confirmed.
pub const EXTERNAL_PAYMENT_GRACE: DurationMillis = DurationMillis::from_secs(15 * 60);
/// Time after a hold expires during which a payment through the payment provider can still complete. Then the
/// units are released unconditionally.
pub const PROVIDER_PAYMENT_GRACE: DurationMillis = EXTERNAL_PAYMENT_GRACE;
/// Default time allowed for a provider payment, measured from its first request.
pub const DEFAULT_PAYMENT_WINDOW: DurationMillis = DurationMillis::from_secs(120);
/// Maximum payment attempts per reservation, not counting the failures that the buyer did not cause, such as
/// a failed request to the provider.
pub const PAYMENT_ATTEMPTS_MAX: u8 = 3;

/// Maximum payment attempts per reservation, whatever the cause of their failure.
pub const PAYMENT_ATTEMPTS_HARD_MAX: u8 = 10;

/// Extra time after a payment's deadline. In this time, the Raft leader can ask the provider once more
/// whether the payment was authorized.
pub const FINAL_PAYMENT_CHECK_GRACE: DurationMillis = DurationMillis::from_secs(30);

/// Time after a restored shard resumes in which the provider can report the result of a payment that was in
/// progress in the backup.
pub const RESTORED_PAYMENT_GRACE: DurationMillis = DurationMillis::from_secs(24 * 3600);
/// Maximum disputes stored per order. A payment rarely has more than one.
pub const DISPUTES_PER_ORDER_MAX: usize = 10;

/// Maximum provider accounts for which a shard stores a position in the provider's event list.
pub const PROVIDER_CURSORS_MAX: usize = 10_000;
/// Number of webhook event ids kept per payment saga or refund to detect duplicates. If an older event
/// arrives again, the only cost is one extra status request to the provider.
pub const RECENT_PROVIDER_EVENTS_MAX: usize = 16;
/// Period during which the status of a succeeded refund is still polled, because the refund can fail weeks
/// later. It also applies when a payment that should have been cancelled is refunded automatically.
pub const REFUND_RECHECK_PERIOD: DurationMillis = DurationMillis::from_secs(30 * 24 * 3600);
/// Retention period of idempotency records and of paid, expired or cancelled reservations.
pub const RECORD_RETENTION: DurationMillis = DurationMillis::from_secs(24 * 3600);
/// Maximum idempotency records per buyer. Records are never evicted early, so requests with further keys get
/// `rate_limited`.
pub const IDEMPOTENCY_KEYS_PER_BUYER: u32 = 1_000;
/// Maximum idempotency records per shard for all operators together.
pub const OPERATOR_IDEMPOTENCY_KEYS_PER_SHARD: u32 = 100_000;
/// Maximum number of a buyer's unpaid reservations that are listed when a request exceeds the per-buyer
/// limit.
pub const LISTED_HOLDS_MAX: usize = 20;
/// Maximum products per shard.
pub const PRODUCTS_PER_SHARD: usize = 100_000;
/// Maximum number of keys in a metadata map. This limit and the next two are Stripe's.
pub const METADATA_KEYS_MAX: usize = 50;
/// Maximum length of a metadata key, in characters.
pub const METADATA_KEY_CHARS_MAX: usize = 40;
/// Maximum length of a metadata value, in characters.
pub const METADATA_VALUE_CHARS_MAX: usize = 500;
/// Maximum UTF-8 size of all keys and values of a metadata map.
pub const METADATA_BYTES_MAX: usize = 32 << 10;
/// Maximum consumers, such as webhooks, of a shard's events.
pub const EVENT_CONSUMERS_MAX: usize = 16;
/// Maximum number of losses that a shard tells apart. Older ones are merged.
pub const LOSSES_MAX: usize = 16;
/// Maximum size of the events that a shard keeps in its replicated state under state machine version 1.
pub const OUTBOX_BYTES_MAX: usize = 32 << 20;
/// Maximum lanes per product. A lane is one shard's share of a product's stock.
pub const LANES_MAX: u16 = 64;
/// Maximum commands per batch.
pub const COMMANDS_PER_BATCH: usize = 8_192;

/// Maximum timers of one kind that fire in one batch, so that applying a batch takes only a few milliseconds.
pub const DUE_TIMERS_MAX: usize = 5_000;

/// Maximum changes that a buyer can make to one hold. They are limited because each one emits a large event.
pub const BUYER_EDITS_MAX: u8 = 100;
/// Maximum orders in one archive file. One command archives all of a file's orders, and that command must
/// apply within a few milliseconds.
pub const ARCHIVE_FILE_ORDERS_MAX: usize = 2_048;
/// Size of the encoded orders at which an archive file is full. Its last order may exceed it.
pub const ARCHIVE_FILE_BYTES: usize = 1 << 20;
/// Maximum refunds of an order that is moved to an archive file, so that the order fits in one command. An
/// order with more refunds stays in memory.
pub const ARCHIVED_REFUNDS_MAX: usize = 100;
/// Maximum buyers per shard whose personal data has been erased.
pub const ERASED_BUYERS_MAX: usize = 10_000_000;
/// Maximum size of a shard's [compare-and-set value](super::command::CasRegister).
pub const CAS_REGISTER_BYTES_MAX: usize = 256 << 10;
/// Maximum entries of one queue, waitlist or draw, including ended entries that are still retained.
pub const ACCESS_ENTRIES_MAX: u32 = 2_000_000;
/// Maximum entries in all queues, waitlists and draws of a shard. Buyers who lose a draw are moved to the
/// waitlist even above this limit.
pub const ACCESS_ENTRIES_PER_SHARD: u32 = 10_000_000;
/// Maximum buyers that an operator can let through a queue with one command.
pub const ADMIT_BUYERS_MAX: usize = 1_000;
/// Maximum ids in one exclusion from rules 6, which allows for three spellings of each buyer.
pub const EXCLUDED_IDS_MAX: usize = 3 * ADMIT_BUYERS_MAX;
/// Maximum domains that one draw excludes. Each join is compared with all of them.
pub const EXCLUDED_DOMAINS_MAX: usize = 200;
/// Maximum length of a domain name.
pub const DOMAIN_BYTES_MAX: usize = 253;
/// Maximum draw entries whose result one command decides, so that it applies within a few milliseconds.
pub const DRAW_ALLOCATION_ENTRIES_MAX: usize = 250;
/// Maximum work that one batch does for queues, waitlists and draws, in steps of about two microseconds.
pub const ACCESS_STEPS_PER_BATCH: usize = 2_000;
/// Steps of access work that a batch may take for each millisecond since the previous batch. The budget
/// depends on time because a busy shard applies many small batches. If each got the full budget, access list
/// work would crowd out the commands for other products.
pub const ACCESS_STEPS_PER_MS: usize = 100;
/// Minimum budget of access steps per batch, however soon the batch follows the previous one.
pub const ACCESS_STEPS_MIN: usize = 128;
/// Steps that shuffles may take in a batch with attempts, besides one for each attempt. Those attempts wait for the steps.
pub const PACED_SHUFFLE_STEPS: usize = 64;
/// Retention period of a finished draw's entries. It also applies to entries that are still waiting when a
/// sale has ended or all products behind a queue have sold out.
pub const ACCESS_RETENTION: DurationMillis = DurationMillis::from_secs(30 * 24 * 3600);
/// Period during which a draw cannot be cancelled, so that an operator cannot repeat it for another result.
/// It starts when the public random value that decides the draw is due.
pub const DRAW_CANCEL_DELAY: DurationMillis = DurationMillis::from_secs(24 * 3600);
/// How often a draw's closing time can be moved later without starting a new draw.
pub const DRAW_POSTPONEMENTS_MAX: usize = 100;
/// Maximum countries with a shipping rate, and with a tax rate.
pub const COUNTRIES_MAX: usize = 256;
/// Maximum sales that a shard returns for the shop's front page.
pub const LISTED_SALES_MAX: usize = 100;
/// Maximum products that the command that creates a sale can have. The sale can get more afterwards.
pub const NEW_SALE_PRODUCTS_MAX: usize = 500;
/// Maximum titles of sales in one reply.
pub const SALE_TITLES_PER_PAGE: usize = 128;
/// How long a sign-in's code and link work.
pub const SIGN_IN_LIFETIME: DurationMillis = DurationMillis::from_secs(15 * 60);
/// Maximum pending sign-ins, whatever the configuration allows.
pub const SIGN_INS_MAX: u32 = 1_000_000;
/// Maximum pending sign-ins of one address. They count until they expire, also once used.
pub const SIGN_INS_PER_ADDRESS: usize = 5;
/// Maximum wrong codes for one sign-in.
pub const GUESSES_PER_SIGN_IN: u8 = 5;
/// Maximum wrong codes for all pending sign-ins of one address.
pub const GUESSES_PER_ADDRESS: u8 = 10;
/// Maximum links of accounts in all sales of a shard.
pub const ACCOUNT_LINKS_PER_SHARD: u32 = ACCESS_ENTRIES_PER_SHARD;
/// Maximum addresses that a link remembers. It forgets the oldest that is not its buyer id.
pub const ACCOUNT_ADDRESSES_MAX: usize = 8;
/// How often a link is checked. It ends if its buyer has no units and no entry in the sale then.
pub const ACCOUNT_LINK_RETENTION: DurationMillis = DurationMillis::from_secs(7 * 24 * 3600);
/// Maximum lines of a cart. Their quantities add up to at most [`QUANTITY_MAX`].
pub const CART_LINES_MAX: usize = 20;
pub const QUOTAS_PER_GROUP: usize = 200;
pub const CODE_SETS_PER_GROUP: usize = 400;
/// Maximum products that a group's quotas list in total, and likewise its sets of codes. It bounds the work
/// for a hold, and keeps all of them within one reply.
pub const LISTED_PRODUCTS_PER_GROUP: usize = 1_000;
pub const CODES_PER_COMMAND: usize = 1_000;
pub const CODES_PER_SHARD: usize = 5_000_000;
/// Entries that a shard's activity log keeps. A further one replaces the oldest.
pub const ACTIVITIES_PER_SHARD: usize = 100_000;
/// Entries that an order keeps, so that it fits in the command that restores it from the archive.
pub const ACTIVITIES_PER_ORDER: usize = 50;
/// Maximum revoked tokens, and separately sessions that were signed out and have not expired.
pub const REVOCATIONS_MAX: usize = 2_000;
/// Maximum tokens created through the API, including the revoked ones.
pub const STAFF_TOKENS_MAX: usize = 1_000;
pub const VALID_STAFF_TOKENS_MAX: usize = 200;
pub const STAFF_TOKENS_PER_PAGE: usize = 100;
/// Maximum refunds of one cancelled sale that a shard has waiting for their first call to the provider. An
/// operator's refund or a capture queues behind no more than these.
pub const CANCELLATION_REFUNDS_MAX: usize = 100;
/// Maximum holds and orders of cancelled sales that one batch handles.
pub const CANCELLATION_STEPS_PER_BATCH: usize = 250;
/// Maximum free orders that a buyer can cancel in one group. Each frees the buyer's limit for another order.
pub const CANCELLED_FREE_ORDERS_MAX: usize = 10;
/// Maximum points in the timeline of a group's report.
pub const TIMELINE_POINTS_MAX: usize = 200;
/// Maximum products in one reply with a report.
pub const REPORT_PRODUCTS_PER_PAGE: usize = 250;

/// An image is written in parts of this size, so that sales on its shard continue between them.
pub const IMAGE_PART_BYTES: u32 = 32 << 10;
pub const IMAGE_BYTES_MAX: u32 = 2 << 20;
/// Every node keeps all images in memory.
pub const ALL_IMAGES_BYTES_MAX: u64 = 128 << 20;
/// Maximum images, and separately their uses as photos, so that the list of both fits in one reply.
pub const IMAGES_MAX: usize = 1_000;
pub const PHOTOS_PER_ARTICLE: usize = 8;
/// Maximum length of the product ids in all galleries.
pub const GALLERY_ID_BYTES_MAX: usize = 64 << 10;
/// How long an upload is kept for its first use.
pub const UNUSED_IMAGE_RETENTION: DurationMillis = DurationMillis::from_secs(10 * 60);

pub const EXCHANGES_PER_ORDER: usize = 100;
/// Maximum number of earlier names that a product keeps for its orders.
pub const FORMER_NAMES_MAX: usize = 16;
/// Maximum number of pairs of a country and a rate for which a report has totals.
pub const REPORT_TAX_RATES_MAX: usize = 2_000;
