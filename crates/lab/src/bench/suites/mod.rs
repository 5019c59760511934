//! The workloads of each command of `gryadka-bench`.

pub mod growth;
mod http;
pub mod rows;
pub mod training;
mod watch;

pub use http::{main, soak};

#[cfg(test)]
mod tests {
    use std::num::NonZeroUsize;

    use super::super::goals::{Baseline, GOALS};
    use super::*;

    #[test]
    fn every_goal_names_workloads_that_exist() {
        let one = NonZeroUsize::MIN;
        let scale = rows::Scale { connections: one, watchers: one, keys: 1 };
        let rows = rows::select(&["all".into()], scale, &[]).unwrap();
        let all = [main(1), soak(3, 1), rows, growth::select(&[]).unwrap()];
        let mut known = Vec::new();
        for suite in all.iter().flatten() {
            known.push(suite.name);
            known.extend(suite.workloads.iter().flat_map(|it| [&it.name, it.group]));
        }
        for (names, _, baseline, ..) in GOALS {
            let other = if let Baseline::In(name) = baseline { Some(*name) } else { None };
            names.split(' ').chain(other).for_each(|name| assert!(known.contains(&name), "{name}"));
        }
    }
}
