//! Decodes batches without stalling the event loop, or letting one sender delay the others.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, Weak};

use actix_web::web::Bytes;
use peer::{Batch, BatchReservation, WireError, decode_batch};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, SemaphorePermit};

/// A batch up to this size is decoded inline. A larger one may hold enough items to stall the event
/// loop, so it is decoded on another thread.
const SMALL_BYTES: usize = 64 << 10;

static DECODER: Decoder = Decoder::new();

/// Decodes a batch that came from the address `from`, and returns it with its reservation.
pub async fn decode(
    body: Bytes,
    held: BatchReservation,
    from: IpAddr,
) -> Result<(Batch, BatchReservation), WireError> {
    if body.len() <= SMALL_BYTES {
        return Ok((decode_batch(&body)?, held));
    }
    let turn = DECODER.turn(from).await;
    // Decoding continues if the sender disconnects, and holds its turn and memory until it is done.
    let decoding = tokio::task::spawn_blocking(move || {
        let _turn = turn;
        Ok((decode_batch(&body)?, held))
    });
    decoding.await.unwrap_or_else(|_| Err(WireError::Malformed("the node stops".into())))
}

/// Decodes one large batch at a time. Source addresses take turns, so a sender of many large
/// batches delays mainly its own.
struct Decoder {
    one: Semaphore,
    /// The addresses with pending batches. Only one batch per address waits for `one`.
    addresses: Mutex<BTreeMap<IpAddr, Weak<Semaphore>>>,
}

impl Decoder {
    const fn new() -> Decoder {
        Decoder { one: Semaphore::const_new(1), addresses: Mutex::new(BTreeMap::new()) }
    }

    /// Waits for this address's turn, which ends when the permits are dropped.
    async fn turn(&self, from: IpAddr) -> (SemaphorePermit<'_>, OwnedSemaphorePermit) {
        let own = {
            let mut addresses = self.addresses.lock().expect("nothing panics while it is held");
            addresses.retain(|_, own| own.strong_count() > 0);
            addresses.get(&from).and_then(Weak::upgrade).unwrap_or_else(|| {
                let own = Arc::new(Semaphore::new(1));
                addresses.insert(from, Arc::downgrade(&own));
                own
            })
        };
        let own = own.acquire_owned().await.expect("it is never closed");
        (self.one.acquire().await.expect("it is never closed"), own)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[actix::test]
    async fn a_batch_does_not_wait_for_all_those_of_another_address() {
        static DECODER: Decoder = Decoder::new();
        static DECODED: Mutex<Vec<u8>> = Mutex::new(Vec::new());
        let from = |last: u8| IpAddr::from([10, 0, 0, last]);
        let busy = DECODER.turn(from(1)).await;
        let senders = [[1; 20].as_slice(), &[2]].concat();
        let batches = senders.into_iter().map(|last| {
            actix_web::rt::spawn(async move {
                let _turn = DECODER.turn(from(last)).await;
                DECODED.lock().unwrap().push(last);
            })
        });
        let batches: Vec<_> = batches.collect();
        // By the end of this sleep, all of them are waiting.
        tokio::time::sleep(Duration::from_millis(1)).await;
        drop(busy);
        futures::future::join_all(batches).await;
        let decoded = DECODED.lock().unwrap();
        assert!(decoded[..2].contains(&2), "{decoded:?}");
    }
}
