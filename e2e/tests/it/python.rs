//! The Python package and the JSON answers that it reads. The tests themselves are in `python/tests`.

use std::time::Duration;

use muster_e2e::tools::{Tool, or_skip};

use crate::sandbox::{self, Network};

const TIME_MAX: Duration = Duration::from_secs(40 * 60);

fn pytest(markers: &str) {
    passes(&format!("pytest.sh -m '{markers}'"));
}

fn passes(session: &str) {
    let Some([python, kubectl]) = or_skip([Tool::Pytest, Tool::Kubectl134]) else { return };
    if sandbox::is_available() {
        let script = format!(r#". "$CHECKOUT"/e2e/shell/python/{session}"#);
        let programs = [("pytest-python", &*python), ("kubectl", &*kubectl)];
        sandbox::run_within(TIME_MAX, Network::Own, &script, &programs)
            .unwrap_or_else(|output| panic!("{output}"));
    }
}

#[test]
fn the_quick_tests_pass() {
    pytest("quick");
}

mod full {
    use super::*;

    #[test]
    fn the_other_tests_pass() {
        pytest("not quick");
    }

    #[test]
    fn functions_run_in_an_image_with_only_python() {
        passes("in_image.sh");
    }

    #[test]
    fn functions_run_on_a_slurm_site() {
        let Some([python]) = or_skip([Tool::Pytest]) else { return };
        let program = format!("pytest-python={}", python.display());
        crate::slurm::passes("", &[&program, "../python/on_site.sh"]);
    }
}
