pub mod buyers;
pub mod codes;
mod reader;
