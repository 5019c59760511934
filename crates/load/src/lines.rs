//! The load generator's output: a header, and then one line per second. The formats imitate other
//! tools, such as Rystsov's Perseus.
//!
//! `rows` holds one second's counts for each node or, in the `Counters` format, for each client. A
//! row's `writes` are its successful iterations, each of which is a read and a write.

use std::fmt::Write;

use config::LoadFormat;
use jiff::civil::DateTime;

use super::{Counts, LoadPlan};

/// Returns the header lines, each with a newline.
pub(super) fn header(plan: &LoadPlan) -> String {
    match plan.format {
        LoadFormat::Totals => {
            let names: Vec<&str> = plan.endpoints.iter().map(|endpoint| endpoint.name()).collect();
            format!("# second, increments of all nodes, of {}:\n", names.join(", of "))
        }
        LoadFormat::Perseus => {
            let names = || plan.endpoints.iter().map(|endpoint| endpoint.name());
            let errors = names().map(|name| format!("{name}:err"));
            let columns: Vec<String> = names().map(str::to_owned).chain(errors).collect();
            format!("#legend: time|{}\n", columns.join("|"))
        }
        LoadFormat::Counters => {
            let (proposers, keys, clients) = (plan.endpoints.len(), plan.keys, plan.clients);
            let nothing = counters_line(0, &vec![Counts::default(); clients]);
            format!("# proposers: {proposers}\n# keys: {keys}\n# clients: {clients}\n{nothing}")
        }
    }
}

/// Returns the line for one second, with a newline. `now` is the local time.
pub(super) fn line(format: LoadFormat, second: u64, rows: &[Counts], now: DateTime) -> String {
    match format {
        LoadFormat::Totals => totals_line(second, rows),
        LoadFormat::Perseus => perseus_line(second, rows, now),
        LoadFormat::Counters => counters_line(second, rows),
    }
}

fn totals_line(second: u64, rows: &[Counts]) -> String {
    let all: u64 = rows.iter().map(|row| row.writes).sum();
    tab_separated(second, [all].into_iter().chain(rows.iter().map(|row| row.writes)))
}

fn perseus_line(second: u64, rows: &[Counts], now: DateTime) -> String {
    let successes = rows.iter().map(|row| row.writes);
    let errors = rows.iter().map(Counts::errors);
    let mut line = tab_separated(second, successes.chain(errors));
    // Remove the newline, to append the time.
    line.pop();
    line.push_str(&now.strftime("\t%Y/%m/%d %H:%M:%S\n").to_string());
    line
}

fn counters_line(second: u64, rows: &[Counts]) -> String {
    let cell = |Counts { attempts, reads, writes, network_errors }: &Counts| {
        format!("[{attempts}-{reads}-{writes} {network_errors}]")
    };
    tab_separated(second, rows.iter().map(cell))
}

fn tab_separated<T: std::fmt::Display>(second: u64, cells: impl Iterator<Item = T>) -> String {
    let mut line = second.to_string();
    for cell in cells {
        write!(line, "\t{cell}").expect("a string takes what is written");
    }
    line.push('\n');
    line
}

#[cfg(test)]
mod tests {
    use super::*;

    fn counts(attempts: u64, reads: u64, writes: u64, network_errors: u64) -> Counts {
        Counts { attempts, reads, writes, network_errors }
    }

    #[test]
    fn lines_are_those_of_the_original_programs() {
        let now = jiff::civil::date(2018, 1, 16).at(9, 2, 41, 0);
        let rows = [counts(108, 108, 108, 0), counts(107, 107, 107, 0), counts(107, 107, 107, 0)];
        assert_eq!(line(LoadFormat::Totals, 1, &rows, now), "1\t322\t108\t107\t107\n");
        let rows = [counts(128, 128, 128, 0), counts(176, 176, 175, 0), counts(166, 166, 166, 0)];
        assert_eq!(
            line(LoadFormat::Perseus, 1, &rows, now),
            "1\t128\t175\t166\t0\t1\t0\t2018/01/16 09:02:41\n"
        );
        let rows = [counts(36, 23, 18, 0), counts(36, 18, 15, 0), counts(43, 24, 23, 2)];
        assert_eq!(
            line(LoadFormat::Counters, 1, &rows, now),
            "1\t[36-23-18 0]\t[36-18-15 0]\t[43-24-23 2]\n"
        );
    }

    #[test]
    fn headers_are_those_of_the_original_programs() {
        let endpoints = ["n1=h:1", "n2=h:2", "n3=h:3"].map(|text| text.parse().unwrap());
        let mut plan = LoadPlan::new(endpoints.to_vec(), Box::new(std::io::sink()));
        let mut header_of = |format| {
            plan.format = format;
            header(&plan)
        };
        assert_eq!(
            header_of(LoadFormat::Totals),
            "# second, increments of all nodes, of n1, of n2, of n3:\n"
        );
        assert_eq!(header_of(LoadFormat::Perseus), "#legend: time|n1|n2|n3|n1:err|n2:err|n3:err\n");
        assert_eq!(
            header_of(LoadFormat::Counters),
            "# proposers: 3\n# keys: 9\n# clients: 3\n0\t[0-0-0 0]\t[0-0-0 0]\t[0-0-0 0]\n"
        );
    }
}
