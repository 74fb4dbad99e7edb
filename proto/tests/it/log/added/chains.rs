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
        ..Chain::default()
    };
    check_spec(
        Spec::Job(Arc::new(spec)),
        level::DEPENDENCIES,
        &expect![[r#"
        08011088d2b9c49f3420328a0183020a1d0a0c6a6f62732e6578616d706c6512
        067465616d2d611a05747261696e12b1019201ad01120408011001180630b0ea
        0142020a005200f2069701b21d93010a2e0a120a0a6a6f62732e626174636812
        01611a016212100a1b2c3d00004000800000000000000618022202696e280112
        4b0a0178123f0a18622e66696c65732d30313031303130313031303130313031
        1201301a20010101010101010101010101010101010101010101010101010101
        01010101011a050a0174100218032212120408011001180630b0ea0142020a00
        5200180322003a036164614210feed0000000000000000000000000002820112
        0a100a1b2c3d000040008000000000000005
    "#]],
    );
}

#[test]
fn joined_outputs() {
    let gathered = Gathered {
        job_uid: uid(5),
        root: Some(ContentDigest([1; 32])),
        failure: "full".into(),
        path: Default::default(),
    };
    check_command(
        Command::Tree(Box::new(TreeCommand::Gathered(gathered))),
        level::DEPENDENCIES,
        &expect![[r#"
            08011088d2b9c49f34203292173db21d3a0a100a1b2c3d000040008000000000
            0000051220010101010101010101010101010101010101010101010101010101
            01010101011a0466756c6c
        "#]],
    );
}

#[test]
fn series_of_a_retry() {
    let series = Added(vec![SeriesJob { job: Key::job("a", "b"), uid: uid(6), indexes: "1,3".into() }]);
    let after =
        vec![Dependency { series: series.clone(), ..Dependency::new(Key::job("a", "b"), Until::Success) }];
    let mut spec = JobSpec::default();
    *spec.chain_mut() = Chain { after, series, last_retry: Added("c".into()), ..Chain::default() };
    check_spec(
        Spec::Job(Arc::new(spec)),
        level::RETRY_SERIES,
        &expect![[r#"
        08011088d2b9c49f3420478a01f9010a1d0a0c6a6f62732e6578616d706c6512
        067465616d2d611a05747261696e12a7019201a301120408011001180630b0ea
        0142020a005200f2068d01b21d89010a570a120a0a6a6f62732e626174636812
        01611a0162121000000000000000000000000000000000180128013a2b0a120a
        0a6a6f62732e62617463681201611a016212100a1b2c3d000040008000000000
        0000061a03312c332a2b0a120a0a6a6f62732e62617463681201611a01621210
        0a1b2c3d0000400080000000000000061a03312c33320163180322003a036164
        614210feed00000000000000000000000000028201120a100a1b2c3d00004000
        8000000000000005
    "#]],
    );
}
