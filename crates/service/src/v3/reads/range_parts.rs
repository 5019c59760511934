//! Reads a range in parts, each within the memory budget.

use etcd_proto::{Error, RangeResponse};
use mvcc::{RangeCursor, Reader};

use crate::memory::Reserved;
use crate::v3::V3;

impl V3 {
    /// Returns the next part of a range, and a cursor for the rest unless this is the last part.
    pub async fn range_part(
        &self,
        cursor: RangeCursor,
    ) -> Result<Reserved<(RangeResponse, Option<RangeCursor>)>, Error> {
        let range = cursor.request();
        let permit = self.prepare_read_at(range.serializable, range.revision).await?;
        let read = move |v3: &V3, reader: &Reader| {
            let rest = cursor.request();
            v3.rights(reader.auth())?.check_read(&rest.key, &rest.range_end)?;
            reader.range_part(&cursor)
        };
        let mut read = self.read(permit, &self.context().memory().read_responses, read).await?;
        let (part, _) = &mut read.value;
        part.header = part.header.map(|header| self.header(header.revision));
        Ok(read)
    }
}
