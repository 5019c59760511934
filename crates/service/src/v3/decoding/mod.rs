//! Decodes etcd v3 requests from protobuf (gRPC) or JSON (the HTTP gateway). To *build* a message
//! is to decode it into its Rust struct.
//!
//! An empty item of a list takes two bytes in a message, and over a hundred once it is built. So
//! the lists of a request are counted first, in its encoded form. A watch's filters are exempt,
//! because etcd accepts any number of them, and each takes only four bytes.

mod json;

use std::any::TypeId;

use bytes::Bytes;
use etcd_proto::{Code, Error, MemberAddRequest, MemberUpdateRequest, TxnRequest};
use mvcc::{RequestLimits, TxnLists, check_compare, check_operation};
use prost::Message;
use prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field};
use serde::de::DeserializeOwned;

pub use self::json::{Document, Json, malformed};

const MAX_PEER_URLS: usize = 64;

/// A message that a client can send in either encoding.
pub trait Request: Message + Default + DeserializeOwned + 'static {}

impl<T: Message + Default + DeserializeOwned + 'static> Request for T {}

/// Decodes a gRPC message, unless its lists exceed their limits. Keys and values share `bytes`.
pub fn from_protobuf<T: Request>(bytes: Bytes, limits: RequestLimits) -> Result<T, Error> {
    check::<T>(Encoded::Protobuf(&bytes), limits)?;
    T::decode(bytes).map_err(malformed)
}

/// Decodes a message of the gateway, unless its lists exceed their limits.
pub fn from_json<T: Request>(bytes: &[u8], limits: RequestLimits) -> Result<T, Error> {
    let document = Document::parse(if bytes.trim_ascii().is_empty() { b"{}" } else { bytes })?;
    check::<T>(Encoded::Json(document.root()), limits)?;
    document.root().build()
}

/// Counts the lists of the request types that have any to limit. 1 and 2 are the protobuf field
/// numbers of `peerURLs`.
fn check<T: 'static>(message: Encoded, limits: RequestLimits) -> Result<(), Error> {
    match TypeId::of::<T>() {
        id if id == TypeId::of::<TxnRequest>() => check_txn(message, limits),
        id if id == TypeId::of::<MemberAddRequest>() => check_peer_urls(message, 1),
        id if id == TypeId::of::<MemberUpdateRequest>() => check_peer_urls(message, 2),
        _ => Ok(()),
    }
}

/// Counts a transaction's items first, and validates each of them only if there are many or the
/// count fails.
fn check_txn(message: Encoded, limits: RequestLimits) -> Result<(), Error> {
    match limits.check_lists(&EncodedTxn::new(message, false)?) {
        Ok(total) if total <= RequestLimits::DEFAULT.ops => Ok(()),
        // Validate the items too, one at a time. That finds the error that etcd reports first, and
        // keeps thousands of empty items from being built.
        _ => limits.check_lists(&EncodedTxn::new(message, true)?).map(drop),
    }
}

fn check_peer_urls(message: Encoded, field_number: u32) -> Result<(), Error> {
    let [urls] = message.fields([(field_number, "peerURLs")])?;
    if urls.count()? <= MAX_PEER_URLS {
        return Ok(());
    }
    // Keep etcd's error for a list that etcd rejects too.
    urls.for_each(|url| url.bytes().contains(&b':').then_some(()).ok_or(Error::MemberBadUrls))?;
    let why = format!("{}; a member may have {MAX_PEER_URLS} peer URLs", Error::MemberBadUrls);
    Err(Error::new(Code::InvalidArgument, why))
}

struct EncodedTxn<'a> {
    /// The comparisons, and the operations of the two branches.
    lists: [Field<'a>; 3],
    validates_items: bool,
}

impl<'a> EncodedTxn<'a> {
    fn new(message: Encoded<'a>, validates_items: bool) -> Result<Self, Error> {
        let lists = message.fields([(1, "compare"), (2, "success"), (3, "failure")])?;
        Ok(EncodedTxn { lists, validates_items })
    }
}

impl<'a> TxnLists for EncodedTxn<'a> {
    fn lengths(&self) -> Result<[usize; 3], Error> {
        let [compare, success, failure] = self.lists;
        Ok([compare.count()?, success.count()?, failure.count()?])
    }

    fn check_items(&self, mut nested: impl FnMut(&Self) -> Result<(), Error>) -> Result<(), Error> {
        let [compare, success, failure] = self.lists;
        if self.validates_items {
            compare.for_each(|item| check_compare(&item.build()?))?;
        }
        let mut check = |operation: Encoded<'a>| {
            let mut nested = |txn| nested(&EncodedTxn::new(txn, self.validates_items)?);
            let mut txn_count = 0;
            // JSON has two names for a nested transaction. The number 0 keeps protobuf from
            // visiting the field twice.
            for spelling in operation.fields([(4, "request_txn"), (0, "requestTxn")])? {
                txn_count += spelling.for_each(&mut nested)?;
            }
            match self.validates_items && txn_count == 0 {
                true => check_operation(&operation.build()?, |_| Ok(())),
                false => Ok(()),
            }
        };
        success.for_each(&mut check).and_then(|_| failure.for_each(check)).map(drop)
    }
}

/// A value that has not been built.
#[derive(Clone, Copy)]
enum Encoded<'a> {
    Protobuf(&'a [u8]),
    Json(Json<'a>),
}

impl<'a> Encoded<'a> {
    /// Selects fields of a message, each by its number in protobuf and its name in JSON. No field
    /// has the number 0.
    fn fields<const N: usize>(self, wanted: [(u32, &str); N]) -> Result<[Field<'a>; N], Error> {
        Ok(match self {
            Encoded::Protobuf(message) => {
                wanted.map(|(number, _)| Field::Protobuf(message, number))
            }
            Encoded::Json(message) => {
                let fields = message.fields(|name| wanted.iter().any(|it| it.1 == name))?;
                let find = |name| fields.iter().find(|it| it.0 == name).map(|it| it.1);
                wanted.map(|(_, name)| Field::Json(find(name)))
            }
        })
    }

    fn bytes(self) -> &'a [u8] {
        match self {
            Encoded::Protobuf(bytes) => bytes,
            Encoded::Json(json) => json.text().as_bytes(),
        }
    }

    fn build<T: Request>(self) -> Result<T, Error> {
        match self {
            Encoded::Protobuf(bytes) => T::decode(bytes).map_err(malformed),
            Encoded::Json(json) => json.build(),
        }
    }
}

/// A field that holds strings or messages.
#[derive(Clone, Copy)]
enum Field<'a> {
    /// A message, and the number of the field in it.
    Protobuf(&'a [u8], u32),
    Json(Option<Json<'a>>),
}

impl<'a> Field<'a> {
    fn count(self) -> Result<usize, Error> {
        self.for_each(|_| Ok(()))
    }

    /// Visits the field's values in order, and returns their number.
    fn for_each(
        self,
        mut visit: impl FnMut(Encoded<'a>) -> Result<(), Error>,
    ) -> Result<usize, Error> {
        let mut count = 0;
        let mut visit = |value| visit(value).map(|()| count += 1);
        match self {
            Field::Json(None) => {}
            Field::Json(Some(value)) if !value.is_array() => visit(Encoded::Json(value))?,
            Field::Json(Some(list)) => list.parts().map(Encoded::Json).try_for_each(visit)?,
            Field::Protobuf(mut rest, number) => {
                while !rest.is_empty() {
                    if let Some(value) = take_field(&mut rest, number).map_err(malformed)? {
                        visit(Encoded::Protobuf(value))?;
                    }
                }
            }
        }
        Ok(count)
    }
}

/// Consumes the next field, and returns its contents if it is a string or message with this number.
fn take_field<'a>(
    rest: &mut &'a [u8],
    wanted: u32,
) -> Result<Option<&'a [u8]>, prost::DecodeError> {
    let (number, wire_type) = decode_key(rest)?;
    let mut value = *rest;
    skip_field(wire_type, number, rest, DecodeContext::default())?;
    if (number, wire_type) != (wanted, WireType::LengthDelimited) {
        return Ok(None);
    }
    let length = decode_varint(&mut value)?;
    Ok(Some(&value[..length as usize]))
}
