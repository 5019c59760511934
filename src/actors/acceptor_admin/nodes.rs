//! Walks over the live keys, page by page, for backups and recursive deletes.

use futures::stream::{self, StreamExt, TryStreamExt};

use super::{AcceptorAdmin, RescanError};
use crate::actors::proposer::keyspace::Shards;
use crate::kv::v2::Node;
use crate::kv::{Key, Record, Refusal};

impl AcceptorAdmin {
    pub(in crate::actors) fn shards(&self) -> Shards<'_> {
        Shards(&self.shards)
    }

    /// As [`AcceptorAdmin::records`], with the remaining TTLs. Deleted keys have no value.
    pub async fn nodes(&self, after: Option<Key>) -> Result<(Vec<Node>, Option<Key>), RescanError> {
        let (keys, end) = self.client_keys("", after, |_| true).await?;
        let reads = keys.into_iter().map(async |key| {
            let read = self.shards().get(key.clone(), None).await;
            read.map(|read| read.value).map_err(|refusal| RescanError::Refused(key, refusal))
        });
        Ok((stream::iter(reads).buffered(Self::KEYS_AT_ONCE).try_collect().await?, end))
    }

    /// The next keys under a prefix that may be live, and where to continue.
    pub(in crate::actors) async fn live_keys(
        &self,
        prefix: &str,
        after: Option<Key>,
    ) -> Result<(Vec<Key>, Option<Key>), Refusal> {
        let page = self.client_keys(prefix, after, Record::is_live).await;
        page.map_err(|error| Refusal::Failed(error.to_string()))
    }

    async fn client_keys(
        &self,
        prefix: &str,
        after: Option<Key>,
        is_wanted: fn(&Record) -> bool,
    ) -> Result<(Vec<Key>, Option<Key>), RescanError> {
        loop {
            let configuration = self.configuration();
            let page = self.next_keys_where(&configuration, prefix, after.clone(), is_wanted);
            let (mut keys, end) = page.await?;
            keys.retain(|key| !key.is_reserved());
            // Otherwise the acceptors that replied may no longer be a quorum.
            if self.configuration().epoch == configuration.epoch {
                return Ok((keys, end));
            }
        }
    }
}
