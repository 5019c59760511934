//! Lists a directory of etcd's v2 API, of any size, one bounded page at a time.
//!
//! A *node* is a key or directory. Its *path* is its name relative to the listed directory, plus a
//! slash if it is a directory. Pages are in the byte order of paths, so a directory directly
//! precedes its contents. The cursor is a page's last path; any server can resume from it any time.

use super::Node;
use crate::Key;

/// A request for one page of a directory listing.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct PageRequest {
    /// The directory; empty for the root.
    pub name: String,
    /// The cursor; empty for the first page.
    pub after: String,
    /// Whether to list the contents of subdirectories.
    pub recursive: bool,
    /// Whether to list names that start with an underscore.
    pub hidden: bool,
    /// The maximum number of keys in a recursive listing, or of direct children in any other.
    pub limit: usize,
    /// The page ends after examining this many bytes of nodes, whether or not they are listed.
    pub max_bytes: usize,
}

impl PageRequest {
    /// The first page of the visible children of a directory.
    pub fn new(name: impl Into<String>) -> Self {
        PageRequest {
            name: name.into(),
            after: String::new(),
            recursive: false,
            hidden: false,
            limit: usize::MAX,
            max_bytes: 1 << 20,
        }
    }

    /// The prefix of all names inside the directory.
    pub fn prefix(&self) -> String {
        if self.name.is_empty() { String::new() } else { format!("{}/", self.name) }
    }

    /// Whether a listed node counts towards the limit.
    pub fn counts(&self, node: &Node) -> bool {
        !(node.dir && self.recursive)
    }

    /// Truncates `path` after the first component that the listing does not descend into, if any.
    /// Without `recursive`, `a/b/c` becomes `a/`. With it, only a hidden component ends the path,
    /// so `a/_b/c` becomes `a/_b/` unless the request lists hidden names.
    fn cut<'a>(&self, path: &'a str) -> Option<&'a str> {
        let mut end = 0;
        let last = path.split_inclusive('/').find(|segment| {
            end += segment.len();
            !self.recursive || self.hides(segment)
        });
        last.map(|_| &path[..end])
    }

    fn hides(&self, segment: &str) -> bool {
        !self.hidden && segment.starts_with('_')
    }
}

/// Part of a directory.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Page {
    /// The directory itself, if it is stored or this page found anything in it.
    pub directory: Option<Node>,
    /// Keys and directories. A directory may be left out if its contents imply it.
    pub nodes: Vec<Node>,
    /// Whether hidden names were skipped.
    pub omits_hidden: bool,
    /// The cursor of the next page; `None` after the last one.
    pub next: Option<String>,
}

/// Fills a [`Page`] from nodes in path order.
pub struct PageBuilder {
    /// The part of the request that is still to be served. `push` advances its cursor and limits.
    rest: PageRequest,
    prefix: String,
    page: Page,
}

impl PageBuilder {
    /// Starts an empty page. `directory` is the directory's own node, if it is stored.
    pub fn new(request: PageRequest, directory: Option<Node>) -> Self {
        let page = Page { directory, ..Page::default() };
        PageBuilder { prefix: request.prefix(), rest: request, page }
    }

    /// The name after which storage should continue, and whether to skip that name's contents too.
    pub fn position(&self) -> (String, bool) {
        (format!("{}{}", self.prefix, self.rest.after), self.skips_contents())
    }

    /// Whether the page ended before the end of the directory.
    pub fn is_full(&self) -> bool {
        self.page.next.is_some()
    }

    /// Adds the next node, unless the page is full or its cursor is already past the node.
    pub fn push(&mut self, node: Node) {
        let path = [&node.key.as_str()[self.prefix.len()..], if node.dir { "/" } else { "" }];
        let path = path.concat();
        if self.page.directory.is_none() {
            self.page.directory = self.implied_directory("", &node);
        }
        if !self.admits(&path, node.size_bytes()) {
            return;
        }
        // If the listing does not descend as far as the node, it shows the ancestor at which it
        // stops. The cursor then moves past all of that ancestor's contents.
        let cut = self.rest.cut(&path).unwrap_or(&path);
        let parent_bytes = cut.trim_end_matches('/').rfind('/').map_or(0, |slash| slash + 1);
        let (parent, segment) = cut.split_at(parent_bytes);
        let shown = if self.rest.hides(segment) {
            self.page.omits_hidden = true;
            // As in etcd, a directory with only hidden contents is listed, so show the parent of
            // the hidden name. To avoid repeating it, skip it once the cursor has reached it.
            self.implied_directory(parent, &node).filter(|_| *parent > *self.rest.after)
        } else if cut == path {
            Some(node)
        } else {
            self.implied_directory(cut, &node)
        };
        self.rest.limit -= usize::from(shown.as_ref().is_some_and(|it| self.rest.counts(it)));
        self.page.nodes.extend(shown);
        cut.clone_into(&mut self.rest.after);
    }

    /// Ends the page early, after storage was read up to `key`, which may be a deleted one.
    pub fn end_after(&mut self, key: &Key) {
        if self.is_full() {
            return;
        }
        let path = &key.as_str()[self.prefix.len()..];
        let cursor = if self.has_passed(path) { &self.rest.after } else { path };
        self.page.next = Some(cursor.to_owned());
    }

    /// Returns the page. Unless it is full, the caller must have pushed all remaining nodes.
    pub fn finish(self) -> Page {
        self.page
    }

    /// Whether the node at `path` belongs to this page. It charges `bytes` to the page, and ends
    /// the page if a limit was already used up.
    fn admits(&mut self, path: &str, bytes: usize) -> bool {
        if self.is_full() || self.has_passed(path) {
            return false;
        }
        if self.rest.limit == 0 || self.rest.max_bytes == 0 {
            self.page.next = Some(self.rest.after.clone());
        }
        self.rest.max_bytes = self.rest.max_bytes.saturating_sub(bytes);
        !self.is_full()
    }

    fn has_passed(&self, path: &str) -> bool {
        *path <= *self.rest.after || self.skips_contents() && path.starts_with(&self.rest.after)
    }

    /// Whether the cursor is a directory that the listing does not descend into. Its contents sort
    /// after the cursor, but count as passed.
    fn skips_contents(&self) -> bool {
        self.rest.after.ends_with('/') && self.rest.cut(&self.rest.after).is_some()
    }

    /// Makes a node for the directory at `path` from `content`, a node in it. `None` for the root.
    fn implied_directory(&self, path: &str, content: &Node) -> Option<Node> {
        let name = format!("{}{path}", self.prefix);
        let key = Key::try_from(name.trim_end_matches('/')).ok()?;
        Some(Node::directory(key, content.created_index, content.created_index))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PATHS: [&str; 9] = ["_h", "a", "a-b/c", "a/", "a/_x/y", "a/b/c", "a/d", "e/_f", "g/"];

    fn key(path: &str) -> Key {
        Key::try_from(format!("top/{}", path.trim_end_matches('/')).as_str()).unwrap()
    }

    fn list(mut request: PageRequest) -> String {
        let mut paths = Vec::new();
        loop {
            let mut builder = PageBuilder::new(request.clone(), None);
            for path in PATHS {
                builder.push(Node { dir: path.ends_with('/'), ..Node::directory(key(path), 1, 1) });
            }
            let page = builder.finish();
            assert!(page.nodes.iter().filter(|node| request.counts(node)).count() <= request.limit);
            let path = |it: &Node| [&it.key.as_str()[4..], if it.dir { "/" } else { "" }].concat();
            paths.extend(page.nodes.iter().map(path));
            let Some(next) = page.next else { return paths.join(" ") };
            assert!(next > request.after);
            request.after = next;
        }
    }

    #[test]
    fn the_result_does_not_depend_on_where_pages_end() {
        for (recursive, hidden, expected) in [
            (true, true, PATHS.join(" ").as_str()),
            (true, false, "a a-b/c a/ a/b/c a/d e/ g/"),
            (false, true, "_h a a-b/ a/ e/ g/"),
            (false, false, "a a-b/ a/ e/ g/"),
        ] {
            for (limit, max_bytes) in [(1, 999), (2, 999), (99, 1), (99, 150), (99, 999)] {
                let request =
                    PageRequest { recursive, hidden, limit, max_bytes, ..PageRequest::new("top") };
                assert_eq!(list(request.clone()), expected, "{request:?}");
            }
        }
    }

    #[test]
    fn a_page_that_ends_amid_deleted_keys_does_not_skip_their_directory() {
        let mut builder = PageBuilder::new(PageRequest::new("top"), None);
        builder.end_after(&key("a-b/a"));
        let after = builder.finish().next.unwrap();
        assert_eq!(list(PageRequest { after, ..PageRequest::new("top") }), "a-b/ a/ e/ g/");
    }
}
