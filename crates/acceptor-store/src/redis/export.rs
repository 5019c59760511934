//! Exports an acceptor's keys as Redis commands, which `redis-cli --pipe` loads into an empty
//! server.

use std::collections::BTreeMap;
use std::error::Error;
use std::io::Write;

use redis::{Cmd, Connection, RedisResult};

use super::RedisStore;
use super::connection::connect;
use super::signals::BlockedSignals;

type Arguments = Vec<Vec<u8>>;

impl RedisStore {
    /// Writes all of the acceptor's data to `output`. Each register is as it was at some moment of
    /// the export. Fails if another node raises the epoch meanwhile, since a repair may have begun.
    pub fn export(&self, output: &mut dyn Write) -> Result<(), Box<dyn Error>> {
        let _signals = BlockedSignals::new();
        let mut connection = connect(&self.address, self.timeout)?;
        let before = self.read_membership(&mut connection)?;
        let [accepted, dead, _] = self.names.sets();
        for set in [accepted, dead] {
            self.export_registers(&set, &mut connection, output)?;
        }
        let mut after = self.read_membership(&mut connection)?;
        if ["epoch", "run"].iter().any(|field| before.get(*field) != after.get(*field)) {
            return Err("the acceptor has moved on during the export".into());
        }
        // Omit Redis's `run_id`, so that the loaded store counts as a copy that must be confirmed.
        after.remove("run");
        // Write the membership last, so that a truncated export is not taken for a complete store.
        let command =
            redis::cmd("HSET").arg(self.names.membership()).arg(after).get_packed_command();
        Ok(output.write_all(&command)?)
    }

    fn read_membership(
        &self,
        connection: &mut Connection,
    ) -> RedisResult<BTreeMap<String, Vec<u8>>> {
        redis::cmd("HGETALL").arg(self.names.membership()).query(connection)
    }

    fn export_registers(
        &self,
        set: &str,
        connection: &mut Connection,
        output: &mut dyn Write,
    ) -> Result<(), Box<dyn Error>> {
        let sets = self.names.sets();
        let mut from = "-".to_owned();
        loop {
            let mut page = redis::cmd("EVAL");
            page.arg(include_str!("lua/export.lua")).arg(2 + sets.len());
            page.arg(self.names.registers()).arg(set).arg(&sets).arg(from);
            let (last, commands): (Option<String>, Vec<Arguments>) = page.query(connection)?;
            for arguments in commands {
                output.write_all(&Cmd::new().arg(arguments).get_packed_command())?;
            }
            let Some(last) = last else { return Ok(()) };
            from = format!("({last}");
        }
    }
}
