//! Request bodies: size and time limits, strict JSON parsing and validation.

mod access;
mod adjustment;
mod batch;
mod beacon;
mod bytes;
mod card;
mod cluster_change;
mod contact;
mod entry;
mod fields;
mod form;
mod operation;
mod payment;
mod product;
mod product_patch;
mod replacement;
mod reservation;
mod reservation_patch;
mod session;
mod unread;

pub(crate) use access::{AccessForm, AdmissionForm, DRAW_DELAY_SECONDS_MAX, QueuePatchForm};
pub(crate) use adjustment::AdjustmentForm;
pub(crate) use batch::{BatchAttempt, BatchForm};
pub(crate) use beacon::BeaconForm;
pub(crate) use card::{Card, CardForm};
pub(crate) use cluster_change::ClusterChangeForm;
pub(crate) use contact::ContactForm;
pub(crate) use entry::{DrawEntryForm, WaitlistForm};
pub(crate) use form::{Empty, Form, parse};
pub(crate) use operation::{ErasureForm, ReplayForm};
pub(crate) use payment::{ConfirmationForm, RefundForm, ReturnForm};
pub(crate) use product::{ProductForm, ProductInput, ScheduleForm};
pub(crate) use product_patch::ProductPatch;
pub(crate) use replacement::ReplacementForm;
pub(crate) use reservation::{PurchaseForm, ReservationFields, ReservationForm};
pub(crate) use reservation_patch::ReservationPatch;
pub(crate) use session::SessionForm;
pub(crate) use unread::{RequestBody, UnreadBody};

pub(crate) use self::bytes::{BodyLimits, expect_json, read};
