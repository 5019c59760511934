//! The limits on requests that an operator has set below the built-in ones.

use etcd_proto::request_op::Request;
use etcd_proto::{Error, TxnRequest};
use prost::Message;

use crate::config::EtcdOptions;

pub fn check_write(options: &EtcdOptions, request: &impl Message) -> Result<(), Error> {
    match options.max_request_bytes {
        Some(max_bytes) if request.encoded_len() > max_bytes => Err(Error::RequestTooLarge),
        _ => Ok(()),
    }
}

pub fn check_txn(options: &EtcdOptions, txn: &TxnRequest) -> Result<(), Error> {
    if options.max_txn_ops.is_some_and(|max_ops| !fits(txn, max_ops)) {
        return Err(Error::TooManyOps);
    }
    check_write(options, txn).or_else(|error| mvcc::is_read_only(txn).then_some(()).ok_or(error))
}

/// Nested transactions share the limit with their ancestors.
fn fits(txn: &TxnRequest, max_ops: usize) -> bool {
    let longest = txn.compare.len().max(txn.success.len()).max(txn.failure.len());
    longest <= max_ops
        && txn.success.iter().chain(&txn.failure).all(|op| match &op.request {
            Some(Request::RequestTxn(nested)) => fits(nested, max_ops - longest),
            _ => true,
        })
}

#[cfg(test)]
mod tests {
    use etcd_proto::{PutRequest, RangeRequest, RequestOp};

    use super::*;

    fn txn(request: Request, count: usize) -> TxnRequest {
        TxnRequest {
            failure: vec![RequestOp { request: Some(request) }; count],
            ..Default::default()
        }
    }

    #[test]
    fn lower_limits_apply_to_writes_and_nested_transactions() {
        let mut options = EtcdOptions::default();
        (options.max_request_bytes, options.max_txn_ops) = (Some(100), Some(3));
        let key = bytes::Bytes::from(vec![1; 100]);
        let read = Request::RequestRange(RangeRequest { key: key.clone(), ..Default::default() });
        let put = Request::RequestPut(PutRequest { key, ..Default::default() });
        let nested = |count| txn(Request::RequestTxn(txn(read.clone(), count)), 1);
        assert_eq!(check_txn(&options, &nested(2)), Ok(()));
        assert_eq!(check_txn(&options, &nested(3)), Err(Error::TooManyOps));
        assert_eq!(check_txn(&options, &txn(put.clone(), 1)), Err(Error::RequestTooLarge));
        assert_eq!(check_txn(&EtcdOptions::default(), &txn(put, 4)), Ok(()));
    }
}
