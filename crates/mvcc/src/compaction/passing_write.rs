//! A write after which a compaction can free the tombstones of the previous revision.

use bytes::Bytes;
use etcd_proto::request_op::Request;
use etcd_proto::{DeleteRangeRequest, PutRequest, RequestOp, TxnRequest};

/// Builds a write that adds a revision but leaves no key: it puts a random key and deletes it. Each
/// half is a nested transaction, because a plain one may not do both to the same key.
pub fn passing_write(random: u64) -> TxnRequest {
    let key = Bytes::from(format!("gryadkactl-compact-{random:016x}"));
    let put = Request::RequestPut(PutRequest { key: key.clone(), ..PutRequest::default() });
    let delete = Request::RequestDeleteRange(DeleteRangeRequest { key, ..<_>::default() });
    let nested = |request| {
        let success = vec![RequestOp { request: Some(request) }];
        RequestOp { request: Some(Request::RequestTxn(TxnRequest { success, ..<_>::default() })) }
    };
    TxnRequest { success: vec![nested(put), nested(delete)], ..TxnRequest::default() }
}
