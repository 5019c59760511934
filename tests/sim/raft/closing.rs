//! A service that was closed rejects even the requests that its replica could serve alone.

use kv::{Command, Consistency, Key, RequestError};
use raft::MemberChange;

use super::runner::run_script;

#[test]
fn a_closed_service_rejects_stale_reads_scans_and_changes_of_members() {
    let run = run_script(0, None, false, async |world| {
        world.start_without_faults(3).await.expect("it starts");
        let checked = world.within(1, async |_, api| {
            let (service, key) = (api.service, Key::try_from("k").unwrap());
            let raft = service.raft().unwrap();
            while service.submit(key.clone(), Command::Get).await.is_err() {}
            assert!(service.get(key.clone(), Consistency::Stale).await.is_ok());
            assert_eq!(raft.scan(|_| Ok(())).await, Ok(()));

            service.close();
            let stale = service.get(key, Consistency::Stale).await;
            assert_eq!(stale.err(), Some(RequestError::Stopping));
            assert_eq!(raft.scan(|_| Ok(())).await, Err(RequestError::Stopping));
            let change = raft.change_members(MemberChange::Remove { id: 3 }).await;
            assert_eq!(change.unwrap_err().to_string(), RequestError::Stopping.to_string());
        });
        assert_eq!(checked.await, Some(()));
    });
    assert_eq!(run.result, Ok(()));
}
