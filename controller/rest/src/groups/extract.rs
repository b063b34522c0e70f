//! The argument and result types of the groups' handlers.

use std::sync::Arc;

use axum::{
    Json,
    extract::{Path, State},
};
use serde_json::Value;

use crate::{backend::Backend, refusal::Refusal};

pub(super) type JsonResult = Result<Json<Value>, Refusal>;
pub(super) type Api = State<Arc<dyn Backend>>;
pub(super) type Name = Path<String>;
