//! Lua BitOp's operations on 32-bit integers. The prelude checks their arguments.

use mlua::{Lua, Table};

type Operation = fn(i32, i32) -> i32;

const OPERATIONS: [(&str, Operation); 11] = [
    ("tobit", |a, _| a),
    ("bnot", |a, _| !a),
    ("bswap", |a, _| a.swap_bytes()),
    ("band", |a, b| a & b),
    ("bor", |a, b| a | b),
    ("bxor", |a, b| a ^ b),
    ("lshift", |a, b| a.wrapping_shl(b as u32)),
    ("rshift", |a, b| (a as u32).wrapping_shr(b as u32) as i32),
    ("arshift", |a, b| a.wrapping_shr(b as u32)),
    ("rol", |a, b| a.rotate_left(b as u32)),
    ("ror", |a, b| a.rotate_right(b as u32)),
];

/// Adds each operation to `host`, as a function of two numbers.
pub(super) fn add(lua: &Lua, host: &Table) -> mlua::Result<()> {
    for (name, operation) in OPERATIONS {
        let apply = move |_: &Lua, (a, b): (f64, f64)| Ok(f64::from(operation(bits(a), bits(b))));
        host.set(name, lua.create_function(apply)?)?;
    }
    Ok(())
}

/// Converts to `i32`, rounding to even and wrapping. Adding `BIAS` puts it in the float's low bits.
fn bits(number: f64) -> i32 {
    const BIAS: f64 = (3_u64 << 51) as f64;
    (number + BIAS).to_bits() as i32
}
