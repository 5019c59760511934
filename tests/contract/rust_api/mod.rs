//! The public Rust API of earlier releases. The compiler runs these checks: this module
//! stops compiling when a listed item is removed or renamed, a function's number of
//! parameters changes, or a type that users can build by literal gains a field.
//!
//! The lists were extracted from the sources of those releases. Do not edit them to fit a change.

macro_rules! paths {
    ($($($module:ident)::+: $($name:ident)+;)*) => {$(
        #[allow(unused_imports, reason = "resolving the path is the check")]
        const _: () = {
            use $($module)::+::{$($name),+};
        };
    )*};
}

macro_rules! functions {
    ($($($module:ident)::+: $($name:ident $parameters:tt)+;)*) => {$(
        const _: fn() = || {
            use $($module)::+ as module;
            $(let _: fn $parameters -> _ = module::$name;)+
        };
    )*};
}

macro_rules! methods {
    ($($type:ty: $($name:ident $parameters:tt)+;)*) => {$(
        const _: fn() = || {
            $(let _: fn $parameters -> _ = <$type>::$name;)+
        };
    )*};
}

macro_rules! trait_methods {
    ($($trait:path: $($name:ident $parameters:tt)+;)*) => {$(
        const _: () = {
            fn _check<T: $trait>() {
                $(let _: fn $parameters -> _ = T::$name;)+
            }
        };
    )*};
}

macro_rules! constants {
    ($($type:ty: $($name:ident)+;)*) => {$(
        const _: fn() = || {
            $(let _ = <$type>::$name;)+
        };
    )*};
}

/// `[..]` marks a struct that also has private fields.
macro_rules! structs {
    ($($type:path { $($field:tt)+ } $([$rest:tt])?;)*) => {$(
        const _: fn($type) = |value| {
            let $type { $($field: _,)+ $($rest)? } = value;
        };
    )*};
}

macro_rules! enums {
    ($($type:ty: $($variant:ident $({ $($field:tt)* })?),+;)*) => {$(
        const _: fn($type) = |value| {
            type Enum = $type;
            $(let _ = matches!(value, Enum::$variant $({ $($field: _),* })?);)+
        };
    )*};
}

/// Auto traits that a private field once took away. `bin/campaign rust-api` checks all types.
const _: () = {
    const fn is_unwind_safe<T: std::panic::UnwindSafe + std::panic::RefUnwindSafe>() {}
    is_unwind_safe::<gryadka::actors::ProposerView>();
    is_unwind_safe::<gryadka::client::Security>();
    is_unwind_safe::<gryadka::tls::Tls>();

    const fn is_send_and_unwind_safe<T: Send + std::panic::UnwindSafe>() {}
    is_send_and_unwind_safe::<gryadka::http::Activity>();
};

mod aliased_types;
mod functions_ac5bc9ee;
mod functions_f643916;
mod only_0b5c327;
mod paths_900dea8;
mod paths_ac5bc9ee;
mod paths_f643916;
mod types_ac5bc9ee;
mod types_ee46409e;
mod types_f643916;
