//! Starts proposers, feeds them events and carries out their effects.

use std::time::Duration;

use caspaxos::{CommandId, Configuration, Effect, Event, Proposer, Settings};
use identity::ClusterId;
use rand::RngExt;

use super::super::proposer::CommandOptions;
use super::locking::observer_settings;
use super::{Happening, World};

impl World {
    pub(super) fn start_proposer(
        &mut self,
        index: usize,
        cluster: Option<ClusterId>,
        configuration: Configuration,
    ) -> Proposer {
        // Without an incarnation of its own a proposer repeats its ballots.
        let drawn = self.random.random();
        let seed = if self.flaw.reuses_ballots() { self.seed } else { drawn };
        // In some seeds two share an id, as event loops of one node do: only their
        // incarnations differ.
        let are_siblings = self.seed.is_multiple_of(3) && !self.flaw.reuses_ballots();
        let number = if are_siblings { index / 2 } else { index };
        let id = format!("p{number}").parse().expect("it is a short name");
        // In half of the seeds, each begins with an acceptor of its own.
        let acceptors = &self.parameters.configuration.prepare.acceptors;
        let nearest = acceptors[index % acceptors.len()].clone();
        let nearest = self.seed.is_multiple_of(2).then_some(nearest);
        let settings = Settings { nearest, ..self.parameters.settings.clone() };
        let mut proposer = Proposer::new(id, cluster, configuration, settings, seed);
        proposer.confirm_cluster();
        // Not to skip the ballots of its former life is a part of that flaw.
        if !self.flaw.reuses_ballots() {
            proposer.skip_ballots();
        }
        if self.parameters.coordinates {
            proposer.observe(observer_settings());
        }
        proposer
    }

    /// Brings a proposer back with the configuration that it kept. At times
    /// that is lost, and it starts with the one of the beginning.
    pub(super) fn restart_proposer(&mut self, index: usize) {
        if self.proposers[index].is_down {
            self.note(|_| format!("p{index} is back"));
            if self.random.random_bool(0.1) {
                self.proposers[index].kept_configuration = None;
                self.proposers[index].kept_cluster = None;
            }
            let kept = self.proposers[index].kept_configuration.clone();
            let configuration = kept.unwrap_or_else(|| self.parameters.configuration.clone());
            let cluster = self.proposers[index].kept_cluster;
            let started = self.start_proposer(index, cluster, configuration);
            self.proposers[index].restart(started);
            let (life, event) = (self.proposers[index].life, Event::Started);
            self.plan(0, Happening::Event { proposer: index, life, event });
        }
    }

    /// Gives an event to a life of a proposer and runs the effects. What was
    /// meant for a former life is lost, as its connections are.
    pub(super) fn give(&mut self, proposer: usize, life: u64, event: Event) -> Result<(), String> {
        let now = Duration::from_micros(self.now);
        if self.proposers[proposer].life != life || self.proposers[proposer].is_down {
            return Ok(());
        }
        let sleeps_until = self.proposers[proposer].sleeps_until;
        if self.now < sleeps_until {
            self.plan(sleeps_until - self.now, Happening::Event { proposer, life, event });
            return Ok(());
        }
        self.note(|_| format!("p{proposer} takes {event:?}"));
        let is_running = |id: &CommandId| self.running.contains_key(id);
        let options = match event {
            Event::Submitted { id, .. } => {
                self.redis.nodes.options_of(id).unwrap_or_else(|| CommandOptions {
                    lifetime: self.locking.lifetime_of(id),
                    run: self.restoring.run_of(id),
                    function: self.counting.function_of(id),
                })
            }
            _ => CommandOptions::default(),
        };
        let host = &mut self.proposers[proposer];
        let effects = host.handle(now, event, options, is_running, &mut self.statistics);
        self.notify_watchers(proposer)?;
        for effect in effects {
            if self.crashes_now() {
                return self.crash_proposer_for_a_while(proposer);
            }
            self.run_effect(proposer, effect)?;
            if self.proposers[proposer].life != life {
                return Ok(());
            }
        }
        Ok(())
    }

    pub(super) fn run_effect(&mut self, proposer: usize, effect: Effect) -> Result<(), String> {
        let life = self.proposers[proposer].life;
        match effect {
            Effect::Send { to, token, call, may_wait } => {
                // What may wait for company does.
                let wait = if may_wait { self.random.random_range(0..3_000) } else { 0 };
                self.send((proposer, life), wait, to, token, call);
                Ok(())
            }
            Effect::SetTimer { token, after } => {
                let after = after.div_f64(self.proposers[proposer].clock_rate);
                let after = u64::try_from(after.as_micros()).expect("it is short");
                let event = Event::TimerFired { token };
                // Never a moment before the time it was asked for.
                self.plan(after + 1, Happening::Event { proposer, life, event });
                Ok(())
            }
            Effect::Answer { id, result } => {
                self.proposers[proposer].serving.remove(&id);
                let leases = self.proposers[proposer].core().take_leases(id);
                self.counting.note_leases(id, leases);
                self.redis.nodes.latest_leases = leases;
                self.on_answer(id, result)
            }
            Effect::Identified(cluster) => {
                self.note(|_| format!("p{proposer} belongs to {cluster}"));
                self.proposers[proposer].kept_cluster = Some(cluster);
                self.invariants.one_cluster.belongs(cluster)
            }
            Effect::Unidentified(_) | Effect::Seeks(_) => Ok(()),
            Effect::FoundOldCopy(old) => self.on_old_copy(&old),
            Effect::Configured(configuration) => {
                self.note(|_| format!("p{proposer} is at {:?}", configuration.epoch));
                self.invariants.configurations_agree.takes(&configuration)?;
                if configuration.epoch > self.parameters.configuration.epoch {
                    self.watch_step(&configuration)?;
                }
                self.proposers[proposer].kept_configuration = Some(configuration);
                Ok(())
            }
            Effect::Reconfigured { id, result } => self.on_reconfigured(id, result),
            Effect::Collected { collected, .. } => {
                self.note(|_| format!("p{proposer} has collected: {collected:?}"));
                self.statistics.collected += collected.removed as u64;
                Ok(())
            }
        }
    }
}
