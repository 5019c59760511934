//! Fills one page of a listing from an acceptor's registers.

use kv::Key;

use crate::message::page::{ListEntry, ListKind, ListPage, ListRequest};
use crate::register::Register;
use crate::register::annotation::Annotation;

/// A page that is being filled, in key order.
pub struct PageBuilder {
    page: ListPage,
    annotations: Vec<Option<Annotation>>,
    bytes: usize,
    limit_bytes: usize,
    kind: ListKind,
}

impl PageBuilder {
    /// An empty page.
    pub fn new(request: &ListRequest) -> Self {
        let (page, limit_bytes) = (ListPage::default(), request.page_bytes());
        PageBuilder { page, annotations: Vec::new(), bytes: 0, limit_bytes, kind: request.kind }
    }

    /// Whether the page has reached its size limit.
    pub fn is_full(&self) -> bool {
        self.page.more_after.is_some()
    }

    /// Adds the next register. One that does not match the requested `ListKind` is not listed, but
    /// still counts towards the page's size.
    pub fn push(&mut self, key: &Key, register: &Register) {
        let is_shown = match self.kind {
            ListKind::Accepted => !register.accepted.is_zero(),
            ListKind::Dead => register.is_dead(),
        };
        if is_shown {
            let record = register.value.record.clone();
            let entry = ListEntry { key: key.clone(), accepted: register.accepted, record };
            self.bytes += entry.size_bytes();
            self.page.entries.push(entry);
            self.annotations.push(register.value.lineage.annotation());
        } else {
            self.bytes += ListEntry::OVERHEAD_BYTES;
        }
        if self.bytes >= self.limit_bytes {
            self.page.more_after = Some(key.clone());
        }
    }

    /// Finishes the page, and returns it with the annotation of each entry.
    pub fn build_annotated(self) -> (ListPage, Vec<Option<Annotation>>) {
        (self.page, self.annotations)
    }

    /// Finishes the page, and discards the annotations.
    pub fn build(self) -> ListPage {
        self.page
    }
}
