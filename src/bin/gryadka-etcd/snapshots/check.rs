//! `--check-return`: reports what would block the way back to etcd, without changing anything. The
//! running member measures its data, because no other process may open its store.

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use actix_web::http::StatusCode;
use config::etcd::certificates::Certificates;
use config::etcd::raw_settings::RawSettings;
use config::etcd::way_back::{Quota, ignored_settings, rejected_settings};
use gryadka::http::WayBack;
use peer::{DiscoveryClient, FOUNDING_PATH};

use super::{learners_setting, left_out};
use crate::check::report::Report;
use crate::data_directory::layout::{Layout, failed, free_bytes};
use crate::plan::Plan;

/// etcd allocates two files of this size for its WAL when it starts.
const WAL_BYTES: u64 = 64_000_000;
/// The member visits every version of every key, perhaps several times.
const MEASURE_TIMEOUT: Duration = Duration::from_mins(10);

/// A note, or a problem.
type Finding = Result<String, String>;

/// Returns the text to print, and whether the way back will work.
pub fn check(given: &RawSettings, plan: &Plan) -> (String, bool) {
    let mut findings = Vec::from_iter(ignored_settings(given).into_iter().map(Ok));
    findings.extend(rejected_settings(given).into_iter().map(Err));
    let quota = Quota::of(given);
    match ask_member(plan, quota) {
        Ok(found) => findings.extend(judge(&found, quota, &plan.member.layout)),
        Err(why) => findings.push(Err(why)),
    }
    let mut report = Report::default();
    for finding in findings {
        match finding {
            Ok(note) => report.notes.push(note),
            Err(problem) => report.problems.push(problem),
        }
    }
    report.render("ready to go back to etcd")
}

fn ask_member(plan: &Plan, quota: Quota) -> Result<WayBack, String> {
    let (layout, url) = (&plan.member.layout, &plan.member.peer_url);
    if !layout.own().exists() {
        let directory = layout.data_dir.display();
        return Err(format!(
            "{directory} holds no data of gryadka-etcd; pass the member's own --data-dir"
        ));
    }
    let certificates = plan.peer_tls.clone().filter(|_| plan.peers_need_tls());
    // Use the certificates that auto-TLS has generated, and never replace them.
    let tls = certificates.map(|it| Certificates { generated: None, ..it }.load()).transpose()?;
    client::secure(client::Security { tls, token: None });
    let asked = actix::System::new().block_on(async {
        let mut inquirer = DiscoveryClient::new(&Arc::new(plan.node.clone().into()));
        // Begin with a quick request, so that a member that hangs is reported soon.
        inquirer.get(url, FOUNDING_PATH, "").await?;
        inquirer.timeout = MEASURE_TIMEOUT;
        inquirer.get(url, &format!("{}/{}", WayBack::PATH, quota.max_snapshot_bytes()), "").await
    });
    let why = match asked {
        Ok((StatusCode::OK, body)) => match serde_json::from_slice(&body) {
            Ok(found) => return Ok(found),
            Err(error) => error.to_string(),
        },
        Ok((StatusCode::NOT_FOUND, _)) => "it must run this release of gryadka-etcd".into(),
        Ok((status, body)) => format!("{status}: {}", String::from_utf8_lossy(&body).trim_end()),
        Err(why) => format!("{why}; it must be running"),
    };
    Err(format!("the member at {url} has not measured its data: {why}"))
}

fn judge(found: &WayBack, quota: Quota, layout: &Layout) -> Vec<Finding> {
    let mut findings = vec![left_out(found.fit, quota).map(|left_out| match left_out {
        Some(history) => format!("the snapshot will lack {history}"),
        None => "etcd will get the whole history".into(),
    })];
    findings.extend(learners_setting(found.learners).map(Ok));
    if found.has_v2_keys {
        let line =
            "etcd will not get the v2 keys; copy them with `gryadkactl backup`, and delete them";
        findings.push(Err(line.into()));
    }
    let (size_bytes, snap, wal) = (found.fit.size_bytes, layout.snap(), layout.wal());
    let needs = [(Path::new("."), size_bytes), (&snap, size_bytes), (&wal, 2 * WAL_BYTES)];
    findings.extend(check_space(needs).unwrap_or_else(|why| vec![Err(why)]));
    findings
}

/// Checks that each file system has room for the bytes that its directories need.
fn check_space(needs: [(&Path, u64); 3]) -> Result<Vec<Finding>, String> {
    let mut devices = BTreeMap::new();
    for (path, bytes) in needs {
        let path = std::path::absolute(path).map_err(failed(path))?;
        let path = path.ancestors().find(|it| it.exists()).unwrap_or(&path);
        let device = path.metadata().map_err(failed(path))?.dev();
        devices.entry(device).or_insert_with(|| (path.to_owned(), 0)).1 += bytes;
    }
    let findings = devices.into_values().filter_map(|(path, needed)| {
        let (free, path) = (free_bytes(&path)?, path.display());
        let line = format!(
            "the way back needs {} MiB on the disk of {path}, and {} MiB are free",
            needed.div_ceil(1 << 20),
            free >> 20
        );
        Some(if free < needed { Err(line) } else { Ok(line) })
    });
    Ok(findings.collect())
}
