//! Runs one seed.

use std::cell::Cell;
use std::panic::{self, AssertUnwindSafe, catch_unwind};
use std::rc::Rc;
use std::sync::Once;

use futures::future::{FutureExt, LocalBoxFuture};
use tokio::task::LocalSet;

use super::focus::Focus;
use super::statistics::Statistics;
use super::world::{self, Run, World};
use crate::bugs::Bug;

const PANIC: &str = "a panic; see above";

thread_local! {
    static HAS_PANICKED: Cell<bool> = const { Cell::new(false) };
}

/// tokio swallows the panic of a task that nobody awaits, so that a broken invariant would look
/// like a replica that hangs until its next crash.
fn record_panics() {
    static INSTALLED: Once = Once::new();
    INSTALLED.call_once(|| {
        let print = panic::take_hook();
        panic::set_hook(Box::new(move |panic| {
            HAS_PANICKED.set(true);
            print(panic);
        }));
    });
    HAS_PANICKED.set(false);
}

/// Runs one seed.
pub fn run(seed: u64, focus: Focus, bug: Option<Bug>, is_printed: bool) -> Run {
    let script = boxed(async |world| world.live().await);
    run_in(seed, focus, bug, is_printed, script)
}

/// Runs a script. It fails if any task panics.
pub fn run_script(
    seed: u64,
    bug: Option<Bug>,
    is_printed: bool,
    script: impl AsyncFnOnce(&Rc<World>),
) -> Run {
    run_in(seed, Focus::Anything, bug, is_printed, boxed(script))
}

/// Scripts are boxed, so that the runtime and the world are compiled once for all of them.
type Script<'a> = Box<dyn FnOnce(Rc<World>) -> LocalBoxFuture<'a, ()> + 'a>;

fn boxed<'a>(script: impl AsyncFnOnce(&Rc<World>) + 'a) -> Script<'a> {
    Box::new(|world| async move { script(&world).await }.boxed_local())
}

fn run_in(seed: u64, focus: Focus, bug: Option<Bug>, is_printed: bool, script: Script) -> Run {
    record_panics();
    let _planted = bug.map(Bug::plant);
    let ran = catch_unwind(AssertUnwindSafe(|| {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_time()
            .start_paused(true)
            .build()
            .expect("a runtime without sockets");
        let tasks = LocalSet::new();
        let script = async |world: &Rc<World>| script(world.clone()).await;
        tasks.block_on(&runtime, world::run(seed, focus, is_printed, script))
    }));
    let mut run = ran.unwrap_or_else(|_| Run {
        statistics: Statistics::default(),
        digest: 0,
        result: Ok(()),
    });
    run.statistics.slowest_return.seed = seed;
    if HAS_PANICKED.get() {
        run.result = run.result.and(Err(PANIC.into()));
    }
    run
}
