//! Blocking HTTP requests, each on a connection of its own.

use std::io::Write;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use super::{TIMEOUT, wait_until};

/// What a server answered.
#[derive(Debug, Clone)]
pub struct Answer {
    pub status: u16,
    pub headers: Vec<(String, String)>,
    pub body: Vec<u8>,
}

impl Answer {
    pub fn text(&self) -> &str {
        std::str::from_utf8(&self.body).expect("a text")
    }

    pub fn json(&self) -> serde_json::Value {
        serde_json::from_slice(&self.body).unwrap_or_else(|_| panic!("not JSON: {self:?}"))
    }

    pub fn header(&self, name: &str) -> Option<&str> {
        let found = self.headers.iter().find(|(given, _)| given.eq_ignore_ascii_case(name));
        found.map(|(_, value)| value.as_str())
    }
}

/// One request on a connection of its own; any status is an answer.
pub fn request(
    method: &str,
    url: &str,
    body: Option<(&str, &[u8])>,
) -> Result<Answer, ureq::Error> {
    request_with(method, url, &[], body)
}

/// The same with headers.
pub fn request_with(
    method: &str,
    url: &str,
    headers: &[(&str, &str)],
    body: Option<(&str, &[u8])>,
) -> Result<Answer, ureq::Error> {
    let agent: ureq::Agent = ureq::Agent::config_builder()
        .http_status_as_error(false)
        .allow_non_standard_methods(true)
        .timeout_global(Some(TIMEOUT))
        .build()
        .into();
    let mut builder = ureq::http::Request::builder().method(method).uri(url);
    for (name, value) in headers {
        builder = builder.header(*name, *value);
    }
    let mut response = match body {
        None => agent.run(builder.body(()).expect("a request"))?,
        Some((content_type, bytes)) => {
            let builder = builder.header("content-type", content_type);
            agent.run(builder.body(bytes).expect("a request"))?
        }
    };
    let headers = response.headers().iter();
    let headers =
        headers.map(|(name, value)| (name.to_string(), value.to_str().unwrap_or("").to_string()));
    Ok(Answer {
        status: response.status().as_u16(),
        headers: headers.collect(),
        body: response.body_mut().with_config().limit(64 << 20).read_to_vec()?,
    })
}

pub const FORM: &str = "application/x-www-form-urlencoded";

/// Sends a request that must get a response. A stalled node may let a deadline pass, and then says
/// that the request had no effect: 408, or a 503 that did not come at once. Such a request is sent
/// again, twice at most, and reported. A test that expects that response uses [`get_once`] or
/// [`put_once`], and so waits for the deadline only once.
fn exchange(method: &str, url: &str, body: Option<(&str, &[u8])>) -> Answer {
    /// Just below the shortest deadline, which is that of a health check.
    const WAITED: Duration = Duration::from_millis(900);
    static REPEATS: AtomicUsize = AtomicUsize::new(0);
    let send = || request(method, url, body).unwrap_or_else(|error| panic!("{url}: {error}"));
    for _ in 0..2 {
        let (sent, answer) = (Instant::now(), send());
        if answer.status != 408 && (answer.status != 503 || sent.elapsed() < WAITED) {
            return answer;
        }
        let (count, test) = (REPEATS.fetch_add(1, Ordering::Relaxed) + 1, std::thread::current());
        let (test, status) = (test.name().unwrap_or("a test"), answer.status);
        // The test harness would hide `eprintln!` in a test that passes.
        let line = format!("repeated request {count}: {test}: {method} {url} got {status}\n");
        std::io::stderr().write_all(line.as_bytes()).expect("standard error is open");
    }
    send()
}

/// A request to the v2 API with a form; see [`exchange`].
pub fn form_request(method: &str, url: &str, form: &str) -> Answer {
    exchange(method, url, Some((FORM, form.as_bytes())))
}

/// A GET; see [`exchange`].
pub fn get(url: &str) -> Answer {
    exchange("GET", url, None)
}

/// Writes a value, and again while the node says that it cannot: on a busy machine another
/// one may come to lead. How long the try took that was done.
pub fn write(url: &str, value: &[u8]) -> Duration {
    let mut began = Instant::now();
    wait_until(&format!("{url} is written"), || {
        began = Instant::now();
        let answer = put(url, value);
        assert!([204, 503, 504].contains(&answer.status), "{answer:?}");
        answer.status == 204
    });
    began.elapsed()
}

/// A PUT of raw bytes; see [`exchange`].
pub fn put(url: &str, body: &[u8]) -> Answer {
    exchange("PUT", url, Some(("application/octet-stream", body)))
}

/// A GET that is not repeated.
pub fn get_once(url: &str) -> Answer {
    request("GET", url, None).unwrap_or_else(|error| panic!("{url}: {error}"))
}

/// A PUT of raw bytes that is not repeated.
pub fn put_once(url: &str, body: &[u8]) -> Answer {
    request("PUT", url, Some(("application/octet-stream", body)))
        .unwrap_or_else(|error| panic!("{url}: {error}"))
}
