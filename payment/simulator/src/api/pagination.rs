//! Cursor pagination for list endpoints, newest first.

use std::ops::Range;

use serde_json::{Value, json};

use crate::form::FormFields;
use crate::object::ApiError;
use crate::store::{ObjectTable, StoredObject};

const PAGE_SIZE_DEFAULT: i64 = 10;
const PAGE_SIZE_MAX: i64 = 100;

#[derive(Clone, Debug)]
pub(crate) struct PageParams {
    limit: usize,
    starting_after: Option<String>,
    ending_before: Option<String>,
    created_range: Range<i64>,
}

impl PageParams {
    /// Reads `limit`, `starting_after` and `ending_before`.
    pub(crate) fn from_form(fields: &mut FormFields) -> Result<PageParams, ApiError> {
        let limit = fields.take_integer("limit")?.unwrap_or(PAGE_SIZE_DEFAULT);
        if !(1..=PAGE_SIZE_MAX).contains(&limit) {
            return Err(ApiError::invalid_request(format!(
                "Invalid limit: must be between 1 and {PAGE_SIZE_MAX}."
            ))
            .with_code("parameter_invalid_integer")
            .with_param("limit"));
        }
        let starting_after = fields.take_text("starting_after")?;
        let ending_before = fields.take_text("ending_before")?;
        if starting_after.is_some() && ending_before.is_some() {
            return Err(ApiError::mutually_exclusive_params("starting_after", "ending_before")
                .with_param("ending_before"));
        }
        let limit = usize::try_from(limit).unwrap_or(1);
        Ok(PageParams { limit, starting_after, ending_before, created_range: i64::MIN..i64::MAX })
    }

    /// Reads the pagination parameters and the `created` filter, which is a timestamp or a range.
    pub(crate) fn from_form_with_created_filter(fields: &mut FormFields) -> Result<PageParams, ApiError> {
        let created_range = match fields.take_if_object("created")? {
            None => match fields.take_integer("created")? {
                None => i64::MIN..i64::MAX,
                Some(time) => time..time.saturating_add(1),
            },
            Some(mut bounds) => {
                let from = bounds
                    .take_integer("gte")?
                    .or(bounds.take_integer("gt")?.map(|time| time.saturating_add(1)));
                let to = bounds
                    .take_integer("lt")?
                    .or(bounds.take_integer("lte")?.map(|time| time.saturating_add(1)));
                bounds.reject_unknown()?;
                from.unwrap_or(i64::MIN)..to.unwrap_or(i64::MAX)
            }
        };
        Ok(PageParams { created_range, ..PageParams::from_form(fields)? })
    }

    /// Builds the list response from the objects that match `predicate`.
    pub(crate) fn render_list<T: StoredObject>(
        &self,
        table: &ObjectTable<T>,
        url: &str,
        object_name: &str,
        predicate: impl Fn(&T) -> bool,
        render: impl Fn(&T) -> Value,
    ) -> Result<Value, ApiError> {
        let cursor_index = |id: &Option<String>, param: &str| match id {
            None => Ok(None),
            Some(id) => table
                .position(id)
                .map(Some)
                .ok_or_else(|| ApiError::resource_missing(400, object_name, id, param)),
        };
        let rows = table.rows();
        let older_than = cursor_index(&self.starting_after, "starting_after")?;
        let newer_than = cursor_index(&self.ending_before, "ending_before")?;

        let matches = |row: &&T| self.created_range.contains(&row.created()) && predicate(row);
        let (mut items, is_reversed): (Vec<&T>, bool) = match (older_than, newer_than) {
            (_, Some(index)) => {
                let newer = rows.get(index + 1..).unwrap_or_default();
                (newer.iter().filter(matches).take(self.limit + 1).collect(), true)
            }
            (index, None) => {
                let older = rows.get(..index.unwrap_or(rows.len())).unwrap_or_default();
                (older.iter().rev().filter(matches).take(self.limit + 1).collect(), false)
            }
        };

        let has_more = items.len() > self.limit;
        items.truncate(self.limit);
        if is_reversed {
            items.reverse();
        }

        let data: Vec<Value> = items.into_iter().map(render).collect();
        Ok(json!({ "object": "list", "data": data, "has_more": has_more, "url": url }))
    }
}
