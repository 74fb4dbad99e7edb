//! The links between jobs.

use std::sync::Arc;

use expect_test::expect;
use muster_model::*;

use super::{check_command, check_spec, uid};

#[test]
fn chain_of_a_job() {
    let dependency = Dependency {
        uid: uid(6),
        input: Some("in".into()),
        ..Dependency::new(Key::job("a", "b"), Until::End)
    };
    let input = JobInput {
        name: "x".into(),
        data: JobInput::dataset_of("b", Some("0"), ContentDigest([1; 32])),
        files: Some(InputFiles { tree: "t".into(), bytes: 2 }),
    };
    let mut spec = JobSpec::default();
    *spec.chain_mut() = Chain {
        after: vec![dependency],
        inputs: vec![input],
        output_bytes: 3,
        readers: vec![Arc::default()],
    };
    check_spec(Spec::Job(Arc::new(spec)), level::DEPENDENCIES, &expect![[r#""#]]);
}

#[test]
fn joined_outputs() {
    let gathered = Gathered { job_uid: uid(5), root: Some(ContentDigest([1; 32])), failure: "full".into() };
    check_command(
        Command::Tree(Box::new(TreeCommand::Gathered(gathered))),
        level::DEPENDENCIES,
        &expect![[r#""#]],
    );
}
