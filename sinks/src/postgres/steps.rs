//! Splits the migrations into steps that each create one named object, so that the sink can tell which names a
//! migration needs before it runs.
//!
//! A migration may have only the statements that [`parse`] knows. None of them drops anything, because a shop's
//! views may depend on it.

use std::sync::LazyLock;

/// A migration's version is its position in this list, starting at 1. Never change a released migration.
pub(super) const MIGRATIONS: [&str; 6] = [
    include_str!("migrations/0001_tables.sql"),
    include_str!("migrations/0002_carts.sql"),
    include_str!("migrations/0003_packing_list.sql"),
    include_str!("migrations/0004_do_not_ship.sql"),
    include_str!("migrations/0005_hold_back.sql"),
    include_str!("migrations/0006_exchanges.sql"),
];

pub(super) static STEPS: LazyLock<Vec<Step>> = LazyLock::new(|| {
    let mut steps = Vec::new();
    for (version, sql) in (1..).zip(MIGRATIONS) {
        let lines = Vec::from_iter(sql.lines().filter(|line| !line.trim_start().starts_with("--")));
        for statement in lines.join("\n").trim().split_terminator(';') {
            steps.extend(parse(version, statement.trim()).expect(statement));
        }
    }
    steps
});

pub(super) struct Step {
    pub(super) version: usize,
    /// Like `orders` or `orders.sku`. Empty for a step that only starts backfills.
    pub(super) name: String,
    /// `table`, `view`, `index on TABLE`, or a column's type with any `NOT NULL`.
    pub(super) shape: String,
    pub(super) sql: String,
}

impl Step {
    pub(super) fn is_column(&self) -> bool {
        self.name.contains('.')
    }

    pub(super) fn holds_data(&self) -> bool {
        self.is_column() || self.shape == "table"
    }

    /// Returns the step whose view this one replaces.
    pub(super) fn predecessor(&self) -> Option<&'static Step> {
        STEPS
            .iter()
            .rfind(|step| step.shape == "view" && step.name == self.name && step.version < self.version)
    }

    /// Returns SQL that fails if a new name is in use, even by an object that was created a moment ago.
    pub(super) fn strict_sql(&self) -> String {
        match self.predecessor() {
            Some(_) => self.sql.clone(),
            None => self.sql.replacen(" IF NOT EXISTS", "", 1).replacen(" OR REPLACE", "", 1),
        }
    }
}

fn parse(version: usize, sql: &str) -> Option<Vec<Step>> {
    let step = |name: &str, shape: &str, sql: &str| Step {
        version,
        name: name.to_owned(),
        shape: shape.to_owned(),
        sql: sql.to_owned(),
    };
    let words = Vec::from_iter(sql.split_whitespace().map(|word| word.trim_start_matches("flashsale.")));
    match words[..] {
        ["CREATE", "TABLE", "IF", "NOT", "EXISTS", name, "(", ..] => Some(vec![step(name, "table", sql)]),
        ["CREATE", "OR", "REPLACE", "VIEW", name, "AS", ..] => Some(vec![step(name, "view", sql)]),
        ["CREATE", "INDEX", "IF", "NOT", "EXISTS", name, "ON", table, ..] => {
            Some(vec![step(name, &format!("index on {table}"), sql)])
        }
        ["UPDATE", "cursors", ..] => Some(vec![step("", "", sql)]),
        ["ALTER", "TABLE", table, ..] => {
            let column = |action: &str| {
                let (name, definition) = action.strip_prefix("ADD COLUMN IF NOT EXISTS ")?.split_once(' ')?;
                let shape = definition.split(" DEFAULT ").next()?;
                Some(step(
                    &format!("{table}.{name}"),
                    shape,
                    &format!("ALTER TABLE flashsale.{table} {action}"),
                ))
            };
            words[3..].join(" ").split(", ").map(column).collect()
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn migrations_only_add_objects_and_leave_the_shops_names_free() {
        for Step { name, sql, .. } in &*STEPS {
            // Not even as an alias, which a shop's column would make ambiguous.
            assert!(!sql.to_lowercase().contains("custom_"), "{sql}");
            let target = sql.split_whitespace().take(8).find(|word| word.contains('.'));
            assert!(target.is_some_and(|target| target.starts_with("flashsale.")), "{name}");
        }
        for sql in [
            "DROP VIEW flashsale.stock",
            "UPDATE flashsale.orders SET a = 1",
            "CREATE OR REPLACE FUNCTION flashsale.a() RETURNS integer RETURN 1",
            "ALTER TABLE flashsale.orders ADD COLUMN IF NOT EXISTS a text, DROP b",
        ] {
            assert!(parse(1, sql).is_none(), "{sql}");
        }
    }
}
