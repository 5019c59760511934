//! The IDs by which a follower finds its forwarded writes in the Raft log.
//!
//! A follower sends each write with a [`WriteId`]. The leader appends the write without the ID, and
//! ends the entry with [`Receipts`], a list of which commands came with which IDs.

use serde::{Deserialize, Serialize};

/// Identifies one attempt to append a write.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct WriteId {
    /// Identifies the follower's process.
    pub(crate) sender: u64,
    pub(crate) number: u64,
    /// The write may be appended in this term only.
    pub(crate) term: u64,
}

/// The IDs of the commands of one entry.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Receipts(Vec<Run>);

/// Adjacent commands with consecutive IDs of one sender.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
struct Run {
    sender: u64,
    first_number: u64,
    first_position: u32,
    count: u32,
}

impl Receipts {
    /// Records the ID of the command at a position. Positions must increase.
    pub(crate) fn push(&mut self, position: usize, WriteId { sender, number, .. }: WriteId) {
        let position = position as u32;
        match self.0.last_mut() {
            Some(run)
                if run.sender == sender
                    && run.first_number.checked_add(run.count.into()) == Some(number)
                    && run.first_position + run.count == position =>
            {
                run.count += 1;
            }
            _ => self.0.push(Run {
                sender,
                first_number: number,
                first_position: position,
                count: 1,
            }),
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The position and ID number of each command whose sender passes `is_sender`. Receipts come
    /// from a peer, so the result is cut off at `commands`, the number of commands in the entry.
    pub(crate) fn of(
        &self,
        is_sender: impl Fn(u64) -> bool,
        commands: usize,
    ) -> impl Iterator<Item = (usize, u64)> {
        let runs = self.0.iter().filter(move |run| is_sender(run.sender));
        let expand = |run: &Run| {
            let Run { first_number, first_position, .. } = *run;
            (0..run.count).map(move |at| {
                (first_position as usize + at as usize, first_number.wrapping_add(at.into()))
            })
        };
        runs.flat_map(expand).take(commands)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn consecutive_ids_share_a_run_and_each_sender_finds_only_its_own() {
        let mut receipts = Receipts::default();
        for (position, sender, number) in
            [(0, 7, 10), (1, 7, 11), (2, 8, 12), (4, 8, 13), (5, 7, 12)]
        {
            receipts.push(position, WriteId { sender, number, term: 1 });
        }
        assert_eq!(receipts.0.len(), 4);
        let of = |own| Vec::from_iter(receipts.of(|sender| sender == own, 6));
        assert_eq!(of(7), [(0, 10), (1, 11), (5, 12)]);
        assert_eq!(of(8), [(2, 12), (4, 13)]);
    }
}
