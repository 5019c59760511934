//! A value that is built lazily, once per thread.

use std::any::Any;
use std::cell::RefCell;
use std::collections::HashMap;
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

thread_local! {
    /// This thread's values, by `PerThread` ID. The references are weak because the main thread
    /// outlives the node, and a value that stayed alive could keep the node's store open.
    static BUILT: RefCell<HashMap<u64, Weak<dyn Any>>> = RefCell::default();
}

/// Builds one `T` per thread, which all users on that thread share while any of them holds it.
pub struct PerThread<T> {
    id: u64,
    build: Arc<dyn Fn() -> T + Send + Sync>,
}

impl<T: 'static> PerThread<T> {
    pub fn new(build: impl Fn() -> T + Send + Sync + 'static) -> Self {
        static NEXT_ID: AtomicU64 = AtomicU64::new(0);
        PerThread { id: NEXT_ID.fetch_add(1, Ordering::Relaxed), build: Arc::new(build) }
    }

    pub fn get(&self) -> Rc<T> {
        if let Some(built) = BUILT.with_borrow(|built| built.get(&self.id)?.upgrade()) {
            return built.downcast().expect("an id has one type");
        }
        let value = Rc::new((self.build)());
        let weak: Weak<T> = Rc::downgrade(&value);
        BUILT.with_borrow_mut(|built| built.insert(self.id, weak));
        value
    }
}

impl<T> Clone for PerThread<T> {
    fn clone(&self) -> Self {
        PerThread { id: self.id, build: self.build.clone() }
    }
}
