//! How the requests that wait for one key are evaluated, and committed as one write.

pub(crate) mod batch;
pub(crate) mod commit;
pub(crate) mod draft;
pub(crate) mod observer;
pub(crate) mod origin;
pub(crate) mod queues;
pub(crate) mod request;
pub(crate) mod run;
