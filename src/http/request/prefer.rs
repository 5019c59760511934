//! The `wait` preference of RFC 7240: how long a client will wait for the response.

use std::time::Duration;

use actix_web::http::header::HeaderMap;

/// The first `wait` of the `Prefer` headers. As the RFC requires, an invalid one is ignored.
pub fn wait(headers: &HeaderMap) -> Option<Duration> {
    let values = headers.get_all("prefer").filter_map(|value| value.to_str().ok());
    let seconds = values.flat_map(|value| value.split(',')).find_map(|preference| {
        let (name, value) = preference.split(';').next()?.split_once('=')?;
        name.trim().eq_ignore_ascii_case("wait").then_some(value)
    })?;
    seconds.trim().trim_matches('"').parse().ok().map(Duration::from_secs)
}

#[cfg(test)]
mod tests {
    use actix_web::test::TestRequest;

    use super::*;

    #[test]
    fn the_first_wait_counts_and_an_invalid_one_is_ignored() {
        for (header, seconds) in [
            ("wait=7", Some(7)),
            ("respond-async, WAIT = \"7\"; x=1, wait=9", Some(7)),
            ("return=minimal; wait=7", None),
            ("wait=-1", None),
            ("wait=99999999999999999999", None),
            ("wait", None),
        ] {
            let request = TestRequest::default().insert_header(("Prefer", header));
            let found = wait(request.to_http_request().headers());
            assert_eq!(found, seconds.map(Duration::from_secs), "{header}");
        }
    }
}
