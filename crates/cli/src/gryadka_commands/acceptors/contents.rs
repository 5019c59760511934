//! `gryadkactl acceptors ls` and `wipe`, which list and erase the keys of one acceptor. Any
//! proposer that responds does so for this tool.

use std::time::{Duration, Instant};

use super::change::AcceptorControl;
use super::configurations::Survey;
use crate::error::{ControlError, final_if_denied};
use crate::output::say;

impl AcceptorControl {
    const WIPE_TIMEOUT: Duration = Duration::from_secs(65);

    /// Erases the data of an acceptor that is in neither the prepare nor the accept list.
    pub(crate) async fn wipe(&self, acceptor: &str) -> Result<(), ControlError> {
        let started = Instant::now();
        loop {
            match self.try_to_wipe(acceptor).await {
                Err(ControlError::NotNow(why)) if started.elapsed() < self.timeout => {
                    eprintln!("{why}; trying again");
                    tokio::time::sleep(Self::RETRY_AFTER).await;
                }
                result => return result,
            }
        }
    }

    async fn try_to_wipe(&self, acceptor: &str) -> Result<(), ControlError> {
        let (_, description) = self.layout.acceptor(acceptor)?;
        let survey = Survey::agreed(&self.cluster).await?;
        let (index, _) = survey.up().next().expect("one answered");
        let admin = &self.proposers()[index].admin;
        admin
            .post("/acceptors/wipe", &description, Self::WIPE_TIMEOUT)
            .await
            .map_err(final_if_denied)?;
        say(&format!("acceptor {acceptor} is empty; it can be added"));
        Ok(())
    }

    /// Prints the keys that an acceptor holds: key, modified index, ballot.
    pub(crate) async fn list(&self, acceptor: &str, is_deleted: bool) -> Result<(), ControlError> {
        let survey = Survey::agreed(&self.cluster).await?;
        let (index, lists) = survey.up().next().expect("one answered");
        if !lists.has(&acceptor.into()) {
            self.layout.acceptor(acceptor)?;
            return Err(ControlError::Refused(format!(
                "acceptor {acceptor} is in neither list, so its keys cannot be listed; see how \
                 many it holds with `gryadkactl acceptors dump`"
            )));
        }
        let admin = &self.proposers()[index].admin;
        let mut after: Option<String> = None;
        loop {
            let mut query = form_urlencoded::Serializer::new(String::new());
            query.append_pair("deleted", if is_deleted { "true" } else { "false" });
            if let Some(key) = &after {
                query.append_pair("after", key);
            }
            let path = format!("/acceptors/{acceptor}/keys?{}", query.finish());
            let page = admin.get(&path, Self::STATUS_TIMEOUT).await?;
            for key in page["keys"].as_array().into_iter().flatten() {
                let text = |field: &str| key[field].as_str().unwrap_or_default().to_owned();
                say(&format!("{}\t{}\t{}", text("key"), key["modifiedIndex"], text("ballot")));
            }
            match page["after"].as_str() {
                Some(key) => after = Some(key.to_owned()),
                None => return Ok(()),
            }
        }
    }
}
