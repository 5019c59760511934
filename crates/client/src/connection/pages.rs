//! Lists a v2 directory of any size and depth in bounded memory. Each page is a request with the
//! cursor (`after`) that the previous response gave (`next`). etcd has no such cursor.

use awc::http::Method;
use serde_json::Value;

use super::Connection;
use super::backoff::Outage;
use super::exchange::Response;
use super::request::{Request, encoded, path};
use crate::operator::MAX_BYTES;
use crate::{ClientError, Entry, ErrorKind};

/// A recursive listing in progress; see [`Connection::next_page`].
#[derive(Debug, Clone)]
pub struct Pages {
    name: String,
    hidden: bool,
    values: bool,
    limit: Option<u64>,
    /// The position from which the next page continues, or `None` after the last page.
    cursor: Option<String>,
    /// Whether the entry of the listed directory itself has been returned.
    has_directory: bool,
    omits_hidden: bool,
}

impl Pages {
    /// Lists everything inside `directory` except hidden names.
    pub fn of(directory: &str) -> Pages {
        Pages {
            name: directory.trim_matches('/').to_owned(),
            hidden: false,
            values: true,
            limit: None,
            cursor: Some(String::new()),
            has_directory: false,
            omits_hidden: false,
        }
    }

    /// Whether to include names that start with an underscore. etcd never does.
    pub fn with_hidden(self, hidden: bool) -> Pages {
        Pages { hidden, ..self }
    }

    /// Whether values are needed. If not, they may be empty.
    pub fn with_values(self, values: bool) -> Pages {
        Pages { values, ..self }
    }

    /// Ends the listing after this many keys.
    pub fn with_limit(self, limit: Option<u64>) -> Pages {
        Pages { limit, ..self }
    }

    /// Whether the last page was read.
    pub fn is_finished(&self) -> bool {
        self.cursor.is_none()
    }

    /// Whether the server has reported skipping hidden names.
    pub fn omits_hidden(&self) -> bool {
        self.omits_hidden
    }

    fn request(&self, cursor: &str) -> Request {
        let mut query = vec![("hidden", self.hidden.to_string().into())];
        query.extend(["recursive", "sorted", "quorum", "dir"].map(|flag| (flag, "true".into())));
        query.extend(self.limit.map(|limit| ("limit", limit.max(1).to_string().into())));
        query.extend([("after", cursor.into()), ("values", self.values.to_string().into())]);
        let target = format!("{}?{}", path(&self.name), encoded(query));
        Request { max_response_bytes: MAX_BYTES, ..Request::of(Method::GET, target) }
    }

    fn advance(&mut self, response: &Response) -> Result<Vec<Entry>, ErrorKind> {
        if response.status != 200 {
            response.answer().read()?;
            self.cursor = None;
            return Ok(Vec::new());
        }
        let body: Value = serde_json::from_slice(&response.body)
            .map_err(|error| ErrorKind::BadBody(error.to_string()))?;
        let node = body.get("node").ok_or_else(|| ErrorKind::BadBody("missing `node`".into()))?;
        let mut entries = Entry::from_listing(node).map_err(ErrorKind::BadBody)?;
        // Every page starts with the directory itself, whose index is 0 until it is known to exist.
        // Keep only the first such entry that has an index.
        let own = Entry::from_node(node);
        if own.is_directory && !own.key.is_empty() {
            match self.has_directory || own.created_index == 0 {
                true => drop(entries.remove(0)),
                false => self.has_directory = true,
            }
        }
        if let Some(left) = &mut self.limit {
            entries.retain(|entry| {
                let is_within = *left > 0;
                *left = left.saturating_sub(u64::from(!entry.is_directory));
                is_within
            });
        }
        self.omits_hidden |= body["omitsHidden"] == true;
        self.cursor = body["next"].as_str().filter(|_| self.limit != Some(0)).map(str::to_owned);
        Ok(entries)
    }
}

impl Connection {
    /// The next entries of a listing, which may be empty, or `None` at its end. The directory
    /// itself, or the key with its name, comes first. Subdirectories precede their contents, and
    /// may be omitted if those imply them.
    ///
    /// Pages are separate reads, each failing over like [`Connection::list`]. A key that exists
    /// throughout is listed exactly once. etcd returns a single page.
    pub async fn next_page(
        &mut self,
        pages: &mut Pages,
    ) -> Result<Option<Vec<Entry>>, ClientError> {
        let Some(cursor) = pages.cursor.clone() else { return Ok(None) };
        let mut outage = Outage::default();
        loop {
            let response = self.exchange(&pages.request(&cursor)).await;
            let failed = |kind| self.error(&Method::GET, kind);
            match response.and_then(|response| pages.advance(&response).map_err(failed)) {
                Ok(entries) => return Ok(Some(entries)),
                Err(error) => outage.back_off(self, error).await?,
            }
        }
    }
}
