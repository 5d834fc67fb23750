//! Operators' tokens and changes.

use engine::operator::{Activity, StaffRole};
use engine::{OrderId, UnixMillis};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa::openapi::{Object, ObjectBuilder, Type};

use crate::{schemas, time_text};

const ORDER_ACTIONS: [&str; 9] = [
    "abandon_refund",
    "clear_order",
    "exchange_units",
    "put_order_note",
    "refund_order",
    "resend_confirmation",
    "return_units",
    "sync_order",
    "update_order",
];

/// A change by an operator.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
#[schema(as = Activity)]
pub struct ActivityJson {
    #[schema(schema_with = schemas::uuid)]
    pub id: String,
    #[schema(schema_with = schemas::time)]
    pub created_at: String,
    /// The name of the operator's token.
    pub operator: String,
    /// The `operationId` of the route, such as `refund_order`.
    pub action: String,
    /// The action in English.
    pub summary: String,
    /// The first ID in the route's path, unless that is a buyer's.
    #[schema(required)]
    pub object: Option<String>,
    /// The `number` of the order that `object` names.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub order_number: Option<String>,
    /// English text, such as the corrected metadata keys.
    #[schema(required)]
    pub detail: Option<String>,
    /// The amount of a refund, in the smallest currency unit.
    #[schema(required)]
    pub amount: Option<u64>,
    #[schema(required)]
    pub currency: Option<String>,
}

/// The changes to an order.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
#[schema(as = OrderActivity)]
pub struct OrderActivityJson {
    pub data: Vec<ActivityJson>,
}

impl From<&Activity> for ActivityJson {
    fn from(activity: &Activity) -> ActivityJson {
        // A product's id can also be a UUID.
        let is_about_order = ORDER_ACTIONS.contains(&&*activity.action);
        let order =
            activity.object.as_deref().filter(|_| is_about_order).and_then(|id| id.parse::<OrderId>().ok());
        ActivityJson {
            id: activity.id.to_string(),
            created_at: time_text(UnixMillis(activity.id.timestamp_ms())),
            operator: activity.operator.to_string(),
            action: activity.action.to_string(),
            summary: activity.summary.to_string(),
            object: activity.object.as_deref().map(String::from),
            order_number: order.map(|id| id.number()),
            detail: activity.detail.as_deref().map(String::from),
            amount: activity.amount.map(|money| money.amount),
            currency: activity.amount.map(|money| money.currency.to_string()),
        }
    }
}

/// An API token.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
#[schema(as = Token)]
pub struct TokenJson {
    pub name: String,
    #[schema(schema_with = role_schema)]
    pub role: String,
    #[schema(schema_with = schemas::time_or_null, required)]
    pub revoked_at: Option<String>,
    /// Omitted for a token from the configuration.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub created_at: Option<String>,
    /// The name of the token that created this one.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub created_by: Option<String>,
    /// The secret. Only the response to its creation has it.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub token: Option<String>,
}

/// The API tokens of a node.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
#[schema(as = TokenList)]
pub struct TokenListJson {
    pub data: Vec<TokenJson>,
}

/// Permission level of an API token. Each role includes those before it, except that `Service` lacks `Support`, and
/// only `Admin` includes `Stock`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Role {
    /// Reads products and adjusts their stock. It sees no buyers.
    Stock,
    /// Read access, including metrics.
    Viewer,
    /// Corrects and refunds orders.
    Support,
    /// Acts on behalf of buyers and confirms external payments.
    Service,
    /// Full access.
    Admin,
}

impl Role {
    pub const ALL: [Role; 5] = [Role::Stock, Role::Viewer, Role::Support, Role::Service, Role::Admin];

    pub fn includes(self, other: Role) -> bool {
        match other {
            Role::Stock | Role::Support => self == other || self == Role::Admin,
            _ => self >= other,
        }
    }

    /// Returns the role's name in the configuration.
    pub fn as_str(self) -> &'static str {
        match self {
            Role::Stock => "stock",
            Role::Viewer => "viewer",
            Role::Support => "support",
            Role::Service => "service",
            Role::Admin => "admin",
        }
    }

    /// Returns the caller name under which this role's idempotency keys are stored. A buyer's keys are stored
    /// under the buyer's id instead. The two cannot collide, because this name contains a space and a buyer
    /// id never does.
    pub fn idempotency_namespace(self) -> &'static str {
        match self {
            Role::Stock => "role stock",
            Role::Viewer => "role viewer",
            Role::Support => "role support",
            Role::Service => "role service",
            Role::Admin => "role admin",
        }
    }
}

crate::api_enum!(StaffRole {
    Viewer => "viewer",
    Support => "support",
    Admin => "admin",
    Stock => "stock",
});

pub fn role_schema() -> Object {
    ObjectBuilder::new()
        .schema_type(Type::String)
        .enum_values(Some(Role::ALL.map(Role::as_str)))
        .description(Some("The role of the token."))
        .build()
}
