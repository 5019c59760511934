//! The parameters of a v2 keys request, checked and turned into a write or a watch.
//!
//! The numbers are etcd's v2 error codes: 201 for an empty `prevValue`, 202 for a bad TTL, 203 for
//! a bad index, 209 for any other invalid field, and 211 and 212 for an invalid refresh.

use actix_web::HttpRequest;
use actix_web::http::Method;
use config::parse_flag;
use kv::v2::{Cursor, MAX_TTL_SECONDS, Operation, Since, Watch, Write};
use kv::{Compare, Consistency, Key};

use crate::frontend::body;
use crate::frontend::idempotency::request_id;
use crate::http::ApiError;
use crate::http::api::v2::response::EtcdError;
use crate::http::request::condition::{self, Condition};
use crate::http::request::form::{Form, parse_number, parse_ttl};

/// A request's parameters. The fields without a comment have the same meaning as in etcd.
pub struct Parameters {
    pub recursive: bool,
    pub dir: bool,
    /// Whether to include keys whose names start with an underscore.
    pub hidden: bool,
    /// The most keys that a listing returns.
    pub limit: Option<u64>,
    /// Asks for one page of a listing, which continues after this name.
    pub after: Option<String>,
    /// Whether such a page includes the values.
    pub values: bool,
    pub no_value_on_success: bool,
    pub wait: bool,
    /// Whether a PUT changes only the value, and leaves the TTL running.
    pub keep_ttl: bool,
    condition: Condition,
    ttl_seconds: Option<u32>,
    refresh: bool,
    stream: bool,
    /// Where a watch starts: at etcd's `waitIndex`, or at the `cursor` of an earlier response.
    since: Since,
    quorum: Option<bool>,
    /// `linearizable` or `stale`, as an alternative to `quorum`.
    consistency: Option<Consistency>,
}

impl Parameters {
    /// Checks the parameters in etcd's order, so that the first error is the same.
    pub fn parse(form: &Form, method: &Method) -> Result<Parameters, EtcdError> {
        let index = number(form, "prevIndex", 203)?.filter(|index| *index > 0);
        let since = since(form)?;
        let recursive = flag(form, "recursive")?.unwrap_or(false);
        // Only validate it: listings are always sorted.
        flag(form, "sorted")?;
        let wait = flag(form, "wait")?.unwrap_or(false);
        let dir = flag(form, "dir")?.unwrap_or(false);
        let hidden = flag(form, "hidden")?.unwrap_or(false);
        let limit = number(form, "limit", 209)?;
        let quorum = flag(form, "quorum")?;
        let stream = flag(form, "stream")?.unwrap_or(false);
        if wait && *method != Method::GET {
            return Err(invalid(209, "\"wait\" can only be used with GET requests"));
        }
        let value = form.get("prevValue").cloned();
        if value.as_ref().is_some_and(|value| value.is_empty()) {
            return Err(invalid(201, "\"prevValue\" cannot be empty"));
        }
        let no_value_on_success = flag(form, "noValueOnSuccess")?.unwrap_or(false);
        let ttl_seconds = ttl(form)?;
        // etcd's errors for `prevExist` and `refresh` do not put the name in quotes.
        let unquoted =
            |name| flag(form, name).map_err(|_| invalid(209, &format!("invalid value for {name}")));
        let exists = unquoted("prevExist")?;
        let refresh = unquoted("refresh")?.unwrap_or(false);
        let has_value = form.get("value").is_some_and(|value| !value.is_empty());
        if refresh && has_value {
            return Err(invalid(211, "A value was provided on a refresh"));
        }
        if refresh && ttl_seconds.is_none() {
            return Err(invalid(212, "No TTL value set"));
        }
        let consistency = form.get("consistency").map(|_| form.text("consistency").parse());
        let consistency = consistency.transpose().map_err(ApiError::from)?;
        let condition = Condition { exists, compare: Compare { value, index } };
        let parameters = Parameters {
            recursive,
            dir,
            hidden,
            limit,
            after: after(form)?,
            values: flag(form, "values")?.unwrap_or(true),
            no_value_on_success,
            wait,
            keep_ttl: flag(form, "keepTtl")?.unwrap_or(false),
            condition,
            ttl_seconds,
            refresh,
            stream,
            since,
            quorum,
            consistency,
        };
        parameters.check_effective(method, has_value)?;
        Ok(parameters)
    }

    /// Rejects options that would have no effect. etcd would silently ignore them.
    fn check_effective(&self, method: &Method, has_value: bool) -> Result<(), EtcdError> {
        let stores = *method == Method::PUT || *method == Method::POST;
        let has_cursor = matches!(self.since, Since::Cursor(_));
        let lists = !self.wait && (*method == Method::GET || *method == Method::HEAD);
        reject_any([
            (self.after.is_some() && !lists, "\"after\" can only be used with a listing"),
            (
                self.after.is_some() && self.limit == Some(0),
                "the limit of a page must be at least 1",
            ),
            (self.after.is_none() && !self.values, "\"values\" requires \"after\""),
            (self.stream && !self.wait, "\"stream\" requires wait=true"),
            (has_cursor && !(self.wait && self.recursive), "\"cursor\" requires a recursive watch"),
            (self.wait && self.limit.is_some(), "\"limit\" cannot be used with a watch"),
            (self.ttl_seconds.is_some() && !stores, "\"ttl\" can only be used with PUT and POST"),
            (self.keep_ttl && *method != Method::PUT, "\"keepTtl\" can only be used with PUT"),
            (self.recursive && stores, "\"recursive\" can only be used with GET and DELETE"),
            (self.dir && stores && has_value, "a directory cannot have a value"),
        ])
    }

    /// The read's consistency: the stronger of `quorum` and `consistency`, or `default` if the
    /// request has neither.
    pub fn consistency(&self, default: Consistency) -> Consistency {
        match (self.quorum, self.consistency) {
            (Some(true), _) | (_, Some(Consistency::Linearizable)) => Consistency::Linearizable,
            (Some(false), _) | (_, Some(Consistency::Stale)) => Consistency::Stale,
            (None, None) => default,
        }
    }

    pub fn into_watch(self, name: String) -> Result<Watch, EtcdError> {
        if !name.is_empty() {
            body::key(&name)?;
        }
        let mut watch = Watch::new(name, self.recursive, self.since);
        (watch.hidden, watch.stream) = (self.hidden, self.stream);
        Ok(watch)
    }

    /// The write of a PUT, POST or DELETE.
    pub fn into_write(
        self,
        name: String,
        form: &Form,
        request: &HttpRequest,
    ) -> Result<Write, EtcdError> {
        // Validate the key. A POST appends an index to the name, so check the longest one.
        match (request.method(), name.is_empty()) {
            (&Method::POST, true) => {}
            (&Method::POST, false) => drop(body::key(&format!("{name}/{}", u64::MAX))?),
            (_, true) => return Err(EtcdError::RootIsReadOnly),
            (_, false) => drop(body::key(&name)?),
        }
        if condition::PARAMETERS.iter().any(|name| form.is_ambiguous(name)) {
            return Err(condition::contradiction().into());
        }
        let condition = self.condition.with_headers(request)?;
        let value = form.get("value").cloned().unwrap_or_default();
        let mut write = match *request.method() {
            Method::PUT => Write::new(name, condition.put()?, value),
            Method::POST => Write::new(name, condition.post()?, value),
            _ => Write::new(name, condition.delete()?, Default::default()),
        };
        body::check_value(&write.value)?;
        let creates = matches!(write.operation, Operation::Create | Operation::CreateInOrder);
        let swaps = matches!(write.operation, Operation::CompareAndSwap(_));
        reject_any([
            (self.refresh && creates, "only an existing key can be refreshed"),
            (self.dir && swaps, "a directory cannot be compared and swapped"),
            // An empty `ttl` asks to remove the TTL.
            (self.keep_ttl && form.get("ttl").is_some(), "use either \"keepTtl\" or \"ttl\""),
            (form.is_ambiguous("keepTtl"), "\"keepTtl\" is repeated with different values"),
        ])?;
        // As in etcd, a comparison never deletes a directory.
        if write.operation.compare().is_none() {
            (write.dir, write.recursive) = (self.dir, self.recursive);
        }
        (write.ttl_seconds, write.refresh) = (self.ttl_seconds, self.refresh);
        write.request_id = request_id(request)?;
        Ok(write)
    }
}

fn reject_any<const N: usize>(rules: [(bool, &str); N]) -> Result<(), EtcdError> {
    let broken = rules.into_iter().find(|(is_broken, _)| *is_broken);
    broken.map_or(Ok(()), |(_, why)| Err(invalid(209, why)))
}

fn after(form: &Form) -> Result<Option<String>, EtcdError> {
    let Some(cursor) = form.get("after") else { return Ok(None) };
    // The extra byte is for the slash that ends a directory's cursor.
    let text = str::from_utf8(cursor).ok().filter(|text| text.len() <= Key::MAX_BYTES + 1);
    text.map(|text| Some(text.into())).ok_or_else(|| invalid(209, "invalid value for \"after\""))
}

fn since(form: &Form) -> Result<Since, EtcdError> {
    let index = number(form, "waitIndex", 203)?.filter(|index| *index > 0);
    match (index, form.get("cursor")) {
        (None, None) => Ok(Since::Now),
        (Some(index), None) => Ok(Since::Index(index)),
        (None, Some(_)) => Cursor::new(form.text("cursor"))
            .map(Since::Cursor)
            .ok_or_else(|| invalid(209, "invalid value for \"cursor\"")),
        (Some(_), Some(_)) => Err(invalid(209, "use either \"waitIndex\" or \"cursor\"")),
    }
}

/// Parses `ttl` in seconds. An empty value means no TTL, which is how etcd's clients remove one.
fn ttl(form: &Form) -> Result<Option<u32>, EtcdError> {
    if form.is_ambiguous("ttl") {
        return Err(invalid(202, "\"ttl\" is repeated with different values"));
    }
    if form.get("ttl").is_none_or(|text| text.is_empty()) {
        return Ok(None);
    }
    number(form, "ttl", 202)?;
    let too_long = || invalid(202, &format!("\"ttl\" must be at most {MAX_TTL_SECONDS}"));
    parse_ttl(form.text("ttl")).map(Some).ok_or_else(too_long)
}

fn invalid(code: u16, cause: &str) -> EtcdError {
    EtcdError::Invalid { code, cause: cause.to_string() }
}

/// Parses a numeric parameter. An empty one is an error, because a condition whose value was lost
/// must not become an unconditional write.
fn number(form: &Form, name: &str, code: u16) -> Result<Option<u64>, EtcdError> {
    if form.get(name).is_none() {
        return Ok(None);
    }
    let number = parse_number(form.text(name));
    number.map(Some).ok_or_else(|| invalid(code, &format!("invalid value for {name:?}")))
}

fn flag(form: &Form, name: &str) -> Result<Option<bool>, EtcdError> {
    if form.get(name).is_none() {
        return Ok(None);
    }
    let flag = parse_flag(form.text(name));
    flag.map(Some).ok_or_else(|| invalid(209, &format!("invalid value for {name:?}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_stronger_of_quorum_and_consistency_counts() {
        use Consistency::{Linearizable, Stale};
        let table = [
            // What a read gets by default, on either kind of node.
            ("", Linearizable, Stale),
            ("quorum=true", Linearizable, Linearizable),
            ("quorum=false", Stale, Stale),
            ("consistency=linearizable", Linearizable, Linearizable),
            ("consistency=stale", Stale, Stale),
            ("quorum=true&consistency=stale", Linearizable, Linearizable),
            ("quorum=false&consistency=linearizable", Linearizable, Linearizable),
        ];
        for (query, by_default, on_stale) in table {
            let form = Form::parse("", query).unwrap();
            let parameters = Parameters::parse(&form, &Method::GET).unwrap();
            assert_eq!(parameters.consistency(Linearizable), by_default, "{query}");
            assert_eq!(parameters.consistency(Stale), on_stale, "{query}");
        }
        let form = Form::parse("", "consistency=eventual").unwrap();
        assert!(Parameters::parse(&form, &Method::GET).is_err());
    }

    #[test]
    fn options_without_effect_are_rejected() {
        for (query, method) in [
            ("stream=true", Method::GET),
            ("after=a", Method::DELETE),
            ("after=&wait=true", Method::GET),
            ("after=&limit=0", Method::GET),
            ("after=%FF", Method::GET),
            ("values=false", Method::GET),
            ("ttl=5", Method::DELETE),
            ("dir=true&value=v", Method::PUT),
            ("recursive=true", Method::PUT),
            ("refresh=true", Method::PUT),
        ] {
            let form = Form::parse("", query).unwrap();
            assert!(Parameters::parse(&form, &method).is_err(), "{query}");
        }
    }
}
