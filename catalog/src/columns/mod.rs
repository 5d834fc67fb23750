pub(crate) mod column_map;
mod locations;
mod mapping;
pub(crate) mod parents;
pub(crate) mod plain_sheet;
