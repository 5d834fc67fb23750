//! Reads HTTP request bodies within size and time limits, parses them as strict JSON, and validates them.

mod access_codes;
mod access_entry;
mod access_mode;
mod batch;
mod cart;
mod cluster_change;
mod contact_details;
mod drain;
mod draw_beacon_signature;
mod json_body;
mod node_replacement;
mod payment;
mod payment_details;
mod product;
mod product_patch;
mod quota;
mod reader;
mod reservation;
mod reservation_patch;
mod sale_settings;
mod shared_fields;
mod sign_in;
mod stock_adjustment;

pub(crate) use access_codes::{CodeCheckBody, CodeListBody, CodeSetBody};
pub(crate) use access_entry::{DrawEntryBody, WaitlistBody};
pub(crate) use access_mode::{AccessModeBody, AdmissionBody, QueuePatchBody};
pub(crate) use batch::{BatchAttempt, BatchAttempts, BatchBody, BatchItem};
pub(crate) use cart::CartBody;
pub(crate) use cluster_change::ClusterChangeBody;
pub(crate) use contact_details::{Contact, ContactBody};
pub(crate) use drain::{QuietBody, RequestBody, SharedBody, drain};
pub(crate) use draw_beacon_signature::BeaconSignatureBody;
pub(crate) use json_body::{EmptyBody, FieldSpec, JsonBody, parse};
pub(crate) use node_replacement::NodeReplacementBody;
pub(crate) use payment::{PaymentConfirmationBody, RefundBody, ReturnBody};
pub(crate) use payment_details::{PaymentDetails, PaymentDetailsBody};
pub(crate) use product::{ProductBody, ScheduleBody, ValidatedProduct};
pub(crate) use product_patch::ProductPatch;
pub(crate) use quota::QuotaBody;
pub(crate) use reservation::{PurchaseBody, ReservationBody, ReservationFields};
pub(crate) use reservation_patch::{OrderPatch, ReservationPatch};
pub(crate) use sale_settings::{SaleContext, SalePatch};
pub(crate) use sign_in::{EmailSignInBody, SignInBody, VerificationBody};
pub(crate) use stock_adjustment::StockAdjustmentBody;

pub(crate) use self::reader::{BodyLimits, check_json_content_type, exceeds, read};
