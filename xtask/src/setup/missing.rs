//! Decides what a run installs and skips, given the needs that are not met. It starts no program.

use crate::needs::{INSTALL_MICROMAMBA, MICROMAMBA, Need, ROOT, stage_of};

/// The unmet needs of a machine, and the stages that were chosen on it.
#[derive(Default)]
pub struct Missing {
    pub(super) stages: Vec<&'static str>,
    pub(super) needs: Vec<&'static Need>,
}

impl Missing {
    /// Whether a whole stage is left out.
    pub fn skips(&self, stage: &str) -> bool {
        self.parts().any(|part| part == stage)
    }

    /// Returns nextest's filter for the tests of a stage that can run, unless all can.
    pub fn filter(&self, stage: &str) -> Option<String> {
        let groups = self.parts().filter_map(|part| part.strip_prefix(stage)?.strip_prefix(' '));
        let groups: Vec<&str> = groups.collect();
        (!groups.is_empty()).then(|| format!("not test(/^({})/)", groups.join("|")))
    }

    /// Returns a paragraph for each need that causes a skip: the skipped parts, and the line that enables them.
    pub fn report(&self) -> Vec<String> {
        self.worth_installing().map(|need| self.paragraph(need)).collect()
    }

    pub(super) fn contains(&self, name: &str) -> bool {
        self.needs.iter().any(|need| need.name == name)
    }

    /// Returns the needs that hold back a part of this run.
    pub(super) fn worth_installing(&self) -> impl Iterator<Item = &'static Need> {
        self.needs.iter().copied().filter(|need| !self.held_back_by(need).is_empty())
    }

    fn parts(&self) -> impl Iterator<Item = &'static str> {
        self.needs.iter().flat_map(|need| need.parts())
    }

    /// Returns the chosen parts that wait for a need. A part that also lacks root counts only for root: Slurm's
    /// daemons are of no use to an ordinary user, and root's run installs them.
    fn held_back_by(&self, need: &Need) -> Vec<&'static str> {
        let mut parts: Vec<&str> = need.parts().collect();
        parts.retain(|part| self.stages.contains(&stage_of(part)));
        if need.name != ROOT {
            parts.retain(|part| !self.lacks_root(part));
        }
        parts.sort_unstable();
        parts.dedup();
        parts
    }

    fn lacks_root(&self, part: &str) -> bool {
        let Some(root) = self.needs.iter().find(|need| need.name == ROOT) else { return false };
        root.parts().any(|of_root| of_root == part || of_root == stage_of(part))
    }

    fn paragraph(&self, need: &Need) -> String {
        let parts = self.held_back_by(need).join("\n    ");
        format!("\nSKIPPED without {}:\n    {parts}\n  to enable: {}", need.name, self.remedy(need))
    }

    fn remedy(&self, need: &Need) -> String {
        if let Some(advice) = need.advice {
            return advice.to_owned();
        }
        if need.conda.is_some() && self.contains(MICROMAMBA) {
            return INSTALL_MICROMAMBA.to_owned();
        }
        match need.apt {
            Some(packages) => format!("sudo apt-get install --no-install-recommends {packages}"),
            None => format!("put {} on PATH; its installation failed at the start of this run", need.name),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::needs::NEEDS;

    fn missing(needs: &[&str], stage: &'static str) -> Missing {
        let needs = needs.iter().map(|name| NEEDS.iter().find(|need| need.name == *name).unwrap());
        Missing { stages: vec![stage], needs: needs.collect() }
    }

    #[test]
    fn only_what_lets_a_chosen_test_run_is_installed() {
        for (needs, stage, expected) in [
            (&["Slurm", "Chromium"][..], "e2e", &["Slurm", "Chromium"][..]),
            (&["Slurm", "Chromium"], "unit", &[]),
            (&[ROOT, "Slurm", "Chromium"], "e2e", &[ROOT, "Chromium"]),
            (&[ROOT, "Prometheus"], "kube-2", &[ROOT]),
        ] {
            let names: Vec<&str> = missing(needs, stage).worth_installing().map(|need| need.name).collect();
            assert_eq!(names, expected, "{needs:?} in {stage}");
        }
    }

    #[test]
    fn a_stage_runs_without_the_tests_that_lack_something() {
        let missing = missing(&["Slurm", "Chromium"], "e2e");
        assert!(missing.skips("slurm"));
        assert!(!missing.skips("e2e"));
        assert_eq!(missing.filter("e2e").unwrap(), "not test(/^(slurm::|console_pages::)/)");
        assert_eq!(missing.filter("unit"), None);
    }

    #[test]
    fn each_skip_comes_with_the_line_that_enables_it() {
        for (needs, stage, line) in [
            (&["git"][..], "tidy", "sudo apt-get install --no-install-recommends git"),
            (&["git", MICROMAMBA], "tidy", INSTALL_MICROMAMBA),
            (&[ROOT, "BusyBox"], "cluster", r#"sudo -E env "PATH=$PATH" cargo xtask test"#),
        ] {
            let expected = format!("\nSKIPPED without {}:\n    {stage}\n  to enable: {line}", needs[0]);
            assert_eq!(missing(needs, stage).report(), [expected]);
        }
    }
}
