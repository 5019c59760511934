//! Lists and deletes v2 directories page by page, for `gryadkactl ls` and `del --recursive`. The
//! timeout applies to each request, not to the whole command. A recursive delete is not atomic: it
//! deletes the keys one by one, and then the empty directories. Names that start with `_` are
//! *hidden*.

use std::cell::{Cell, OnceCell, RefCell};

use client::{Entry, Pages, Written};
use futures::future::join_all;
use os::terminal::warn;
use tokio::time::Instant;

use super::{Keys, listing};
use crate::error::KeyError;
use crate::error::login::explain_v2;
use crate::keyspace::v2::scan::ImpliedDirectories;
use crate::output::format::KeyFormat;
use crate::output::prompt::confirm;
use crate::output::{is_output_closed, say};

/// How many keys are deleted concurrently.
const DELETERS: usize = 64;

impl Keys {
    pub(super) async fn list(
        &mut self,
        directory: &str,
        all: bool,
        limit: Option<u64>,
    ) -> Result<(), KeyError> {
        let values = matches!(self.format, KeyFormat::Json | KeyFormat::Table);
        let mut pages = Pages::of(directory).with_hidden(all).with_values(values).with_limit(limit);
        let mut implied = ImpliedDirectories::default();
        let mut exists = directory.trim_matches('/').is_empty() || limit == Some(0);
        while !is_output_closed()
            && let Some(entries) = self.next_page(&mut pages).await?
        {
            exists |= !entries.is_empty();
            if exists {
                listing::show(&implied.remove(entries, pages.is_finished()), self.format);
            }
        }
        if !exists {
            return Err(KeyError::Absent(directory.to_owned()));
        }
        if self.format == KeyFormat::Json && pages.omits_hidden() {
            warn("note: hidden keys were left out; add --all to include them");
        }
        Ok(())
    }

    /// Deletes the contents of a directory, but not a key of the same name, and prints the
    /// number of keys.
    pub(super) async fn delete_all(
        &mut self,
        directory: &str,
        is_confirmed: bool,
    ) -> Result<(), KeyError> {
        let name = directory.trim_matches('/');
        // Reject empty, `.` and `..` components: nodes would resolve them to another directory.
        if !name.is_empty() && name.split('/').any(|part| matches!(part, "" | "." | "..")) {
            let why = format!("{directory:?} has a part that is empty, \".\" or \"..\"");
            return Err(KeyError::Arguments(why));
        }
        let total = self.count(name).await?.ok_or_else(|| KeyError::Absent(directory.into()))?;
        if !is_confirmed {
            confirm(format!("delete {total} keys in {directory:?}?")).await?;
        }
        let deleted = Cell::new(0);
        self.delete_keys(name, total, &deleted).await.map_err(|(key, error)| {
            let so_far = format!("{} of {total} keys are deleted; {key:?}", deleted.get());
            match error {
                KeyError::Unknown(why) => KeyError::Unknown(format!("{so_far}: {why}")),
                KeyError::Failed(why) => KeyError::Silent(format!("{so_far}: {why}")),
                error => KeyError::Silent(format!("{so_far}: {error}")),
            }
        })?;
        say(&format!("{} keys deleted", deleted.get()));
        self.delete_directories(name).await.map_err(|error| match error {
            KeyError::Failed(why) => KeyError::Silent(format!("empty directories remain: {why}")),
            error => error,
        })
    }

    /// Counts the keys in the directory `name`, recursively. `None` if it does not exist.
    async fn count(&mut self, name: &str) -> Result<Option<usize>, KeyError> {
        let (mut pages, mut exists, mut count) = (names(name), name.is_empty(), 0);
        while let Some(entries) = self.next_page(&mut pages).await? {
            exists |= !entries.is_empty();
            count += keys_inside(name, &entries).count();
        }
        Ok(exists.then_some(count))
    }

    /// Deletes the keys in a directory concurrently. After a failure, it waits for the deletes in
    /// flight, and returns the name that failed with its error.
    async fn delete_keys(
        &mut self,
        name: &str,
        expected: usize,
        deleted: &Cell<u64>,
    ) -> Result<(), (String, KeyError)> {
        let mut deleters: Vec<_> = (0..expected.clamp(1, DELETERS)).map(|_| self.fork()).collect();
        let mut pages = names(name);
        while let Some(entries) =
            self.next_page(&mut pages).await.map_err(|it| (name.into(), it))?
        {
            let (queue, failure) = (RefCell::new(keys_inside(name, &entries)), OnceCell::new());
            let next = || queue.borrow_mut().next().filter(|_| failure.get().is_none());
            join_all(deleters.iter_mut().map(async |deleter| {
                while let Some(key) = next() {
                    deleter.restart_timeout();
                    match deleter.until_done(async |it| Ok(it.connection.delete(key).await?)).await
                    {
                        Ok(Written::Done { .. }) => deleted.set(deleted.get() + 1),
                        // Another client has deleted the key since it was listed.
                        Ok(Written::NotFound { .. } | Written::Conflict(_)) => {}
                        Err(error) => drop(failure.set((key.to_owned(), error))),
                    }
                }
            }))
            .await;
            failure.into_inner().map_or(Ok(()), Err)?;
        }
        Ok(())
    }

    /// Removes the stored directories that are empty now, children first.
    async fn delete_directories(&mut self, name: &str) -> Result<(), KeyError> {
        // `open` holds the enclosing directories in which no key has been seen.
        let (mut pages, mut open) = (names(name), Vec::<String>::new());
        while let Some(entries) = self.next_page(&mut pages).await? {
            for entry in entries {
                while let Some(ended) = open.pop_if(|directory| !entry.is_inside(directory)) {
                    self.delete_directory(&ended).await?;
                }
                if entry.is_directory { open.push(entry.key) } else { open.clear() }
            }
        }
        while let Some(ended) = open.pop() {
            self.delete_directory(&ended).await?;
        }
        Ok(())
    }

    async fn delete_directory(&mut self, name: &str) -> Result<(), KeyError> {
        let delete = async |keys: &mut Keys| match keys.connection.entry(name).await? {
            Some(found) if found.is_directory => Ok(keys.connection.delete_directory(name).await?),
            found => Ok(found.is_none()),
        };
        self.restart_timeout();
        if !self.until_done(delete).await? {
            warn(format!("note: {name:?} is kept: it is also a key, or has new contents"));
        }
        Ok(())
    }

    async fn next_page(&mut self, pages: &mut Pages) -> Result<Option<Vec<Entry>>, KeyError> {
        self.restart_timeout();
        self.connection.next_page(pages).await.map_err(|error| match error.may_pass() {
            true => KeyError::Failed(error.to_string()),
            false => KeyError::Arguments(explain_v2(error).to_string()),
        })
    }

    fn restart_timeout(&mut self) {
        self.deadline = Instant::now() + self.cluster.timeouts().request;
        self.connection.set_deadline(self.deadline);
    }

    /// Creates a client with a connection of its own.
    fn fork(&self) -> Keys {
        Keys::of(&self.cluster, self.format)
    }
}

fn names(directory: &str) -> Pages {
    Pages::of(directory).with_hidden(true).with_values(false)
}

fn keys_inside<'a>(name: &'a str, entries: &'a [Entry]) -> impl Iterator<Item = &'a str> {
    let keys = entries.iter().filter(|entry| !entry.is_directory && entry.is_inside(name));
    keys.map(|entry| entry.key.as_str())
}
