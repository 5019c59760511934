//! The items of release 0b5c327 that ac5bc9ee lacks. The lists of ac5bc9ee have all its others.

use gryadka::perseus::bench::{Table, Workload};

methods! {
    Table: add(_, _, _, _);
}

enums! {
    Workload: Put, Range, Watch, Memory, Compaction, Idle, LargeValues, V2Put, Increments;
}

#[test]
fn a_workload_is_parsed_by_its_name() {
    assert_eq!("v2-put".parse::<Workload>().unwrap(), Workload::V2Put);
    assert_eq!(serde_json::from_str::<Workload>(r#""range""#).unwrap(), Workload::Range);
}
