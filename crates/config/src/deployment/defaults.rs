//! Leaves default settings out of a deployment file, so that the previous release can read it.

pub fn is_default<T: Default + PartialEq>(setting: &T) -> bool {
    *setting == T::default()
}
