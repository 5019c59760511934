//! `undo-conversion`: gives a directory back to etcd, if its new cluster has never served.
//!
//! It deletes no data. etcd's database is moved back after its other files, and this server's data
//! is set aside last, so the command can be repeated from any point.

use raft::bootstrap::etcd::directory::{Undo, undo};

use crate::data_directory::inspection::{has_served, read_facts};
use crate::data_directory::layout::{free_name, remove, rename};
use crate::plan::Member;
use crate::snapshots::as_owner;

const SET_ASIDE: &str = "gryadka-undone";

pub fn undo_conversion(member: &Member) -> Result<String, String> {
    let layout = &member.layout;
    let directory = layout.data_dir.display();
    as_owner(layout, || {
        let facts = read_facts(member)?;
        match undo(&facts, facts.has_store && has_served(&layout.own())?) {
            Undo::Allowed => {}
            Undo::Needless => return Ok(format!("{directory} has no conversion to undo")),
            Undo::MayHaveServed => {
                return Err(format!(
                    "{directory} may have been part of a cluster of this server, so etcd's old \
                     files may lack writes. Nothing was changed. To go back to etcd, use \
                     `gryadka-etcd snapshot save` and `gryadka-etcd snapshot restore`"
                ));
            }
        }
        layout.unguard()?;
        remove(&layout.staged())?;
        if facts.has_own_directory {
            rename(&layout.own(), &free_name(&layout.member().join(SET_ASIDE)))?;
        }
        Ok(format!(
            "{directory} is etcd's again; start etcd once this has succeeded on every member"
        ))
    })
}
