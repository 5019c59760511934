//! `--check-return`: reports what would block the way back to etcd, without changing anything. The
//! running member measures its data, because no other process may open its store.
//!
//! The *way back* from `gryadka-etcd` to etcd is `snapshot save` followed by `snapshot restore`.
//! `WayBack` is the member's measurement, and `Quota` is etcd's limit on the size of its database.
//! A `Finding` is `Ok` for a note, and `Err` for a problem that blocks the way back.

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use actix_web::http::StatusCode;
use config::etcd::certificates::Certificates;
use config::etcd::raw_settings::RawSettings;
use config::etcd::releases;
use config::etcd::way_back::{Etcd, Finding, Quota};
use gryadka::http::WayBack;
use peer::{DiscoveryClient, FOUNDING_PATH};

use super::{learners_setting, left_out};
use crate::check::report::Report;
use crate::data_directory::layout::{Layout, failed, free_bytes};
use crate::plan::Plan;

/// etcd allocates two files of this size for its WAL when it starts.
const WAL_BYTES: u64 = 64_000_000;
/// The timeout for the measurement, which visits every version of every key, perhaps several times.
const MEASURE_TIMEOUT: Duration = Duration::from_mins(10);

/// Returns the text to print, and whether the way back will work. `release` is etcd's minor version.
pub fn check(mut given: RawSettings, release: Option<u8>) -> (String, bool) {
    let mut report = Report::default();
    let plan = report.settings(&mut given);
    // Those notes describe this server. The rest of the check describes etcd.
    report.notes.clear();
    let (quota, mut findings, mut found) = (Quota::of(&given), Vec::new(), None);
    if let Some((plan, _)) = plan {
        match ask_member(&plan, quota) {
            Ok(it) => findings.extend(judge(found.insert(it), quota, &plan.member.layout)),
            Err(why) => findings.push(Err(why)),
        }
    }
    // If the release is unknown, check for etcd 3.5, 3.6 and 3.7.
    let releases = release.or_else(installed_release).map_or(vec![5, 6, 7], |it| vec![it]);
    findings.extend(judge_settings(&given, &releases, found.as_ref()));
    for finding in findings {
        match finding {
            Ok(note) => report.notes.push(note),
            Err(problem) => report.problems.push(problem),
        }
    }
    report.render("ready to go back to etcd")
}

/// The minor version of the etcd in `PATH`, which prints it before it reads any setting.
fn installed_release() -> Option<u8> {
    let output = Command::new("etcd").arg("--version").output().ok()?;
    let version = str::from_utf8(&output.stdout).ok()?.strip_prefix("etcd Version: 3.")?;
    version.split('.').next()?.parse().ok().filter(|it| releases::ALL.contains(it))
}

/// Judges the settings for each release. A finding that applies to only some releases names them.
fn judge_settings(given: &RawSettings, releases: &[u8], found: Option<&WayBack>) -> Vec<Finding> {
    let mut all = BTreeMap::<Finding, Vec<String>>::new();
    for &release in releases {
        let etcd = Etcd::new(given, release);
        let mut findings = etcd.findings();
        if let Some(&WayBack { learners, has_logins, .. }) = found {
            let is_over =
                release >= 6 && learners > etcd.value("max-learners").parse().unwrap_or(1);
            findings.extend(learners_setting(learners).filter(|_| is_over).map(Err));
            if has_logins && etcd.value("enable-v2") == "true" {
                let line =
                    "--enable-v2: etcd's v2 API would admit clients without a login; remove it";
                findings.push(Err(line.into()));
            }
        }
        findings.into_iter().for_each(|it| all.entry(it).or_default().push(format!("3.{release}")));
    }
    let names = Vec::from_iter(releases.iter().map(|it| format!("3.{it}"))).join(", ");
    let scope = format!("checked for etcd {names}; --check-return=RELEASE names another release");
    let findings = all.into_iter().map(|(finding, names)| match names.len() < releases.len() {
        true => {
            let name = |line| format!("{line} (etcd {})", names.join(", "));
            finding.map(name).map_err(name)
        }
        false => finding,
    });
    findings.chain([Ok(scope)]).collect()
}

/// Asks the running member, through its peer listener, what `snapshot save` would write.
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

/// Judges the member's data: what the snapshot would lack, and whether the disks have room.
fn judge(found: &WayBack, quota: Quota, layout: &Layout) -> Vec<Finding> {
    let mut findings = vec![left_out(found.fit, quota).map(|left_out| match left_out {
        Some(history) => format!("the snapshot will lack {history}"),
        None => "etcd will get the whole history".into(),
    })];
    if found.has_v2_keys {
        let line =
            "etcd will not get the v2 keys; copy them with `gryadkactl backup`, and delete them";
        findings.push(Err(line.into()));
    }
    let (size_bytes, snap, wal) = (found.fit.size_bytes, layout.snap(), layout.wal());
    // The snapshot file is assumed to go into the working directory.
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
