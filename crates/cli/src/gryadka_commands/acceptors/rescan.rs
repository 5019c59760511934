//! Runs a *rescan* of a CASPaxos cluster: a proposer rewrites every key, page by page, under the
//! active configuration. Every value is then on a quorum of the current acceptors, so that a later
//! change of acceptors cannot lose it.
//!
//! `Lists` is that configuration, and its *epoch* is its version. A `Survey` asks every proposer
//! for its configuration.

use std::time::{Duration, Instant};

use client::OperatorError;
use indicatif::{ProgressBar, ProgressStyle};
use serde::Deserialize;
use serde_json::json;

use super::change::{AcceptorControl, RescanRate};
use super::configurations::Survey;
use super::plan::{Lists, NextLists};
use crate::cluster::{ClusterHandle, Node};
use crate::error::{ControlError, final_if_denied};
use crate::output::say;

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Page {
    rescanned: u64,
    config_version: u64,
    /// The key after which the next page starts; `None` after the last page.
    after: Option<String>,
}

impl AcceptorControl {
    /// How long a node may take for a page.
    const PAGE_TIMEOUT: Duration = Duration::from_secs(60);
    /// How long a failing page is retried, at each proposer in turn.
    const PAGE_RETRIES: Duration = Duration::from_secs(10);

    /// Rewrites every key under the active configuration, so that a quorum of the current acceptors
    /// has each value. Then it clears the configuration's `rescan_needed` flag, if that is set. An
    /// interrupted call does not resume: the next one starts at the first key.
    pub(crate) async fn rescan(&self, pace: RescanRate) -> Result<(), ControlError> {
        let survey = Survey::agreed(&self.cluster).await?;
        self.warn_down(&survey, &mut Vec::new());
        let up: Vec<usize> = survey.up().map(|(index, _)| index).collect();
        self.rescan_and_settle(survey.newest().expect("one answered"), &up, pace).await
    }

    /// Rewrites every key through the proposers whose indices are in `up`. If `lists` has
    /// `rescan_needed` set, it then installs a configuration without that flag.
    pub(super) async fn rescan_and_settle(
        &self,
        lists: &Lists,
        up: &[usize],
        pace: RescanRate,
    ) -> Result<(), ControlError> {
        let started = Instant::now();
        let bar = self.progress_bar(up).await;
        let rescanned = self.rescan_pages(lists, &self.cluster.only(up), pace, &bar).await;
        bar.finish_and_clear();
        let rescanned = rescanned?;
        let seconds = started.elapsed().as_secs_f64();
        let per_second = rescanned as f64 / seconds.max(1e-6);
        let words = format!("rescanned {rescanned} keys in {seconds:.1} s, {per_second:.0} keys/s");
        if !lists.rescan_needed {
            say(&format!("{words}; version {} needed no rescan", lists.epoch.0));
            return Ok(());
        }
        let step = NextLists { prepare: lists.prepare.clone(), accept: lists.accept.clone() };
        // Survey again, because the first proposer may have gone down during a long rescan.
        let survey = Survey::agreed(&self.cluster).await?;
        let (index, _) = survey.up().next().expect("one answered");
        self.install(&self.proposers()[index], lists, &step, true, &words).await
    }

    async fn rescan_pages(
        &self,
        lists: &Lists,
        up: &ClusterHandle,
        pace: RescanRate,
        bar: &ProgressBar,
    ) -> Result<u64, ControlError> {
        let started = Instant::now();
        let (mut rescanned, mut after) = (0, None);
        loop {
            let page = self.rescan_page(up, pace, after.as_deref()).await?;
            if page.config_version != lists.epoch.0 {
                return Err(ControlError::NotNow(format!(
                    "the configuration changed from version {} to {} during the rescan, which \
                     must restart",
                    lists.epoch.0, page.config_version
                )));
            }
            rescanned += page.rescanned;
            bar.set_position(rescanned);
            if page.after.is_none() {
                return Ok(rescanned);
            }
            after = page.after;
            let rest = pace.time_of(rescanned).saturating_sub(started.elapsed());
            tokio::time::sleep(rest).await;
        }
    }

    async fn rescan_page(
        &self,
        up: &ClusterHandle,
        pace: RescanRate,
        after: Option<&str>,
    ) -> Result<Page, ControlError> {
        let mut query = form_urlencoded::Serializer::new(String::new());
        if let Some(key) = after {
            query.append_pair("after", key);
        }
        if let Some(most) = pace.page() {
            query.append_pair("limit", &most.to_string());
        }
        let path = format!("/rescan?{}", query.finish());
        let nothing = json!({});
        let may_pass = |error: &OperatorError| {
            !is_changed(error) && matches!(final_if_denied(error.clone()), ControlError::NotNow(_))
        };
        let post = async |proposer: &Node| proposer.post(&path, &nothing, Self::PAGE_TIMEOUT).await;
        let answer =
            up.ask_any(Self::PAGE_RETRIES, may_pass, post).await.map_err(final_if_denied)?;
        Page::deserialize(&answer)
            .map_err(|error| ControlError::NotNow(format!("invalid response: {error}")))
    }

    /// Creates a progress bar. Its length is the highest key count of any acceptor.
    async fn progress_bar(&self, up: &[usize]) -> ProgressBar {
        let proposer = &self.proposers()[up[0]];
        let acceptors = proposer.admin.get("/acceptors", Self::STATUS_TIMEOUT).await;
        let registers = |acceptor: &serde_json::Value| acceptor["status"]["registers"].as_u64();
        let acceptors = acceptors.unwrap_or_default();
        let keys = acceptors.as_array().into_iter().flatten().filter_map(registers).max();
        let style = "rescan {bar:40} {pos}/{len} keys, {per_sec}, {eta} left";
        let style = ProgressStyle::with_template(style).expect("a good template");
        ProgressBar::new(keys.unwrap_or(0)).with_style(style)
    }
}

fn is_changed(error: &OperatorError) -> bool {
    matches!(error, OperatorError::Refused { code, .. } if code == "ConfigVersionMismatch")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pace_bounds_pages_and_their_time() {
        let pace = RescanRate { keys_per_second: Some(25) };
        assert_eq!((pace.page(), pace.time_of(50)), (Some(3), Duration::from_secs(2)));
        assert_eq!(
            (RescanRate::default().page(), RescanRate::default().time_of(9)),
            (None, Duration::ZERO)
        );
    }
}
