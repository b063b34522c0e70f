//! Building blocks for validation that belong to no particular component.

pub(crate) mod defaults;
pub(crate) mod dependency;
pub(crate) mod input;
pub mod limit_range;
pub(crate) mod pod;
pub mod problems;
pub(crate) mod quoting;
pub mod scaling;
pub(crate) mod size;
pub(crate) mod strategy;
pub(crate) mod syntax;
pub mod variables;
