//! What a register's value carries besides the key's record, and the functions that change it.

pub(crate) mod annotation;
pub(crate) mod change_function;
pub(crate) mod lineage;
