//! `GET /problems` and `GET /problems/{code}`: the error code documentation.

use axum::extract::Path;
use axum::extract::rejection::PathRejection;
use axum::response::Html;

use crate::problem::{Code, Problem, page};

pub(crate) async fn list() -> Html<String> {
    Html(page::index())
}

pub(crate) async fn show(code: Result<Path<String>, PathRejection>) -> Result<Html<String>, Problem> {
    let code = code.ok().and_then(|Path(code)| code.parse::<Code>().ok());
    code.map(|code| Html(page::for_code(code))).ok_or_else(Problem::not_found)
}
