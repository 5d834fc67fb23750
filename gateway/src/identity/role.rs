//! Roles, ordered by privilege: each role includes the permissions of the previous one.

/// Permission level of an API token.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Role {
    /// Read access, including metrics.
    Viewer,
    /// Acts on behalf of buyers and confirms external payments.
    Service,
    /// Full access.
    Admin,
}

impl Role {
    /// Returns the role's name in the configuration.
    pub fn as_str(self) -> &'static str {
        match self {
            Role::Viewer => "viewer",
            Role::Service => "service",
            Role::Admin => "admin",
        }
    }

    /// Returns the principal that scopes this role's idempotency keys. It contains a space, so it cannot
    /// collide with a buyer id.
    pub(crate) fn principal(self) -> &'static str {
        match self {
            Role::Viewer => "role viewer",
            Role::Service => "role service",
            Role::Admin => "role admin",
        }
    }
}
