//! The entry point of `gryadka-bench`: the benchmarks as boxed futures.
//!
//! An `async fn` is compiled by each crate that awaits it, at that crate's optimization level.
//! These wrappers compile it here, at a lower level. The wrapped functions keep their signatures.

use std::num::NonZeroUsize;

use futures::future::LocalBoxFuture;

use super::error::BenchError;
use super::growth::{self, Accumulation, Growth, GrowthOptions};
use super::rows::{RowResults, Scale, Selection};
use super::soak::{Soak, SoakOptions};
use super::table::{self, Options, Table};

type Measured<'a, T> = LocalBoxFuture<'a, Result<T, BenchError>>;

#[inline(never)]
pub fn measure(options: &Options) -> Measured<'_, Table> {
    Box::pin(table::measure(options))
}

#[inline(never)]
pub fn add_rows<'a>(
    results: &'a mut RowResults,
    selection: &'a Selection,
    options: &'a Options,
    scale: Scale,
    threads: &'a [NonZeroUsize],
) -> Measured<'a, ()> {
    Box::pin(results.add(selection, options, scale, threads))
}

#[inline(never)]
pub fn measure_growth(
    options: &GrowthOptions,
    accumulations: Vec<Accumulation>,
) -> LocalBoxFuture<'_, Growth> {
    Box::pin(async move {
        let mut growth = growth::measure_growth(options).await;
        for accumulation in accumulations {
            growth.add(accumulation, &options.place).await;
        }
        growth
    })
}

#[inline(never)]
pub fn soak(options: &SoakOptions) -> Measured<'_, Soak> {
    Box::pin(super::soak::soak(options))
}
