//! Directories as JSON: nested in one response as in etcd, or in flat pages.

use actix_web::HttpRequest;
use kv::RequestError;
use kv::v2::{Failure, Indexed, Listing, Page, PageRequest};

use super::parameters::Parameters;
use crate::frontend::body;
use crate::http::api::v2::json;
use crate::http::api::v2::json::{Depth, MAX_LISTING_DEPTH};
use crate::http::api::v2::response::EtcdError;
use crate::http::{ClientState, Connections};

/// A whole directory, or its first `limit` keys; `None` if it does not exist.
pub async fn whole(
    request: &HttpRequest,
    state: &ClientState,
    name: &str,
    parameters: &Parameters,
) -> Result<Indexed<Option<String>>, Failure> {
    let (service, consistency) = (&state.service, parameters.consistency(state.v2_reads));
    let mut pages = page_request(name, parameters);
    let depth = if parameters.recursive { MAX_LISTING_DEPTH } else { 1 };
    let shown = Depth { depth, hidden: pages.hidden, limit: pages.limit };
    let own = name.to_owned();
    let render = move |listed: Indexed<Listing>| {
        listed.map(|listing| {
            let exists = own.is_empty() || listing.directory.is_some() || !listing.nodes.is_empty();
            exists.then(|| json::listing(&own, &listing, shown))
        })
    };
    // `limit` counts keys at every depth, so a limited listing must read recursively.
    pages.recursive |= parameters.limit.is_some();
    // On CASPaxos, only a complete listing yields a cursor for watches, so try it before paging.
    if parameters.limit.is_none() {
        let (name, connection) = (name.to_owned(), Connections::id(request));
        match service
            .list_nodes(name, pages.recursive, consistency, connection, render.clone())
            .await
        {
            Err(Failure::Refused(RequestError::TooLarge(_))) => {}
            listed => return listed,
        }
    }
    service.join_pages(pages, consistency, render).await.map_err(|failure| match failure {
        Failure::Refused(RequestError::TooLarge(why)) => {
            RequestError::TooLarge(format!("{why}; add after= to list it in pages")).into()
        }
        failure => failure,
    })
}

/// Renders the page that follows the cursor `after`. If the directory has no contents, the first
/// page shows the key `name` instead, or is `None` if that does not exist either.
pub async fn page(
    state: &ClientState,
    name: &str,
    after: &str,
    parameters: &Parameters,
) -> Result<Indexed<Option<String>>, EtcdError> {
    let key = (!name.is_empty()).then(|| body::key(name)).transpose()?;
    let consistency = parameters.consistency(state.v2_reads);
    let mut request = page_request(name, parameters);
    request.after = after.to_owned();
    let (own, values) = (name.to_owned(), parameters.values);
    let render = move |page: Page| {
        let is_empty = page.nodes.is_empty() && page.next.is_none() && !page.omits_hidden;
        (json::page(&own, &page, values), is_empty)
    };
    let page = state.service.page(request, consistency, render).await?;
    let (_, is_empty) = page.value;
    if let Some(key) = key.filter(|_| is_empty && after.is_empty()) {
        let found = state.service.get_node(key, consistency).await?;
        return Ok(found.map(|node| node.as_ref().map(json::key)));
    }
    Ok(page.map(|(text, _)| Some(text)))
}

fn page_request(name: &str, parameters: &Parameters) -> PageRequest {
    let mut request = PageRequest::new(name);
    (request.recursive, request.hidden) = (parameters.recursive, parameters.hidden);
    request.limit = parameters.limit.and_then(|limit| limit.try_into().ok()).unwrap_or(usize::MAX);
    request
}
