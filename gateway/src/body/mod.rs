//! Request bodies: size and time limits, strict JSON parsing and validation.

mod adjustment;
mod attempt;
mod bytes;
mod card;
mod form;
mod integer;
mod json;
mod metadata;
mod object;
mod payment;
mod product;
mod product_patch;
mod replacement;
mod schedule;
mod unread;

pub(crate) use adjustment::AdjustmentForm;
pub(crate) use attempt::{PurchaseForm, ReservationForm};
pub(crate) use card::{Card, CardForm};
pub(crate) use form::{Empty, Form};
pub(crate) use json::parse;
pub(crate) use payment::{ConfirmationForm, RefundForm};
pub(crate) use product::{ProductForm, ProductInput};
pub(crate) use product_patch::ProductPatch;
pub(crate) use replacement::ReplacementForm;
pub(crate) use schedule::ScheduleForm;
pub(crate) use unread::{RequestBody, UnreadBody};

pub(crate) use self::bytes::{BodyLimits, expect_json, read};
