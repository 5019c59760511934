//! A list from which any item can be removed, and then restored in reverse order, in constant time
//! (Knuth's "dancing links"). A removed item keeps its own links.

/// A linked list of numbers below `count`. The number `count` itself marks both ends.
pub struct RemovableList {
    next: Vec<usize>,
    previous: Vec<usize>,
}

impl RemovableList {
    pub fn of(items: &[usize], count: usize) -> RemovableList {
        let mut list =
            RemovableList { next: vec![count; count + 1], previous: vec![count; count + 1] };
        let mut last = count;
        for &item in items {
            (list.next[last], list.previous[item]) = (item, last);
            last = item;
        }
        (list.next[last], list.previous[count]) = (count, last);
        list
    }

    pub fn iter(&self) -> impl Iterator<Item = usize> + '_ {
        let end = self.next.len() - 1;
        std::iter::successors(Some(self.next[end]), |&item| Some(self.next[item]))
            .take_while(move |&item| item != end)
    }

    pub fn take(&mut self, item: usize) {
        let (next, previous) = (self.next[item], self.previous[item]);
        (self.next[previous], self.previous[next]) = (next, previous);
    }

    pub fn put_back(&mut self, item: usize) {
        let (next, previous) = (self.next[item], self.previous[item]);
        (self.next[previous], self.previous[next]) = (item, item);
    }
}
