//! The bytes of the fields by which quotas count a job's pods and resource claims, and budgets their spending.

use std::sync::Arc;

use expect_test::expect;
use muster_model::{
    Added, BudgetSpec, Constraints, DeviceClaim, JobSpec, MicroUsd, OpeningBalance, PodTraits, QuotaAmount,
    Spec, TimeMs, level,
};

use super::check_spec;

fn job_with(constraints: Constraints) -> Spec {
    Spec::Job(Arc::new(JobSpec { constraints, ..JobSpec::default() }))
}

#[test]
fn image_of_a_job() {
    let image =
        muster_model::ImageUse { key: Some(muster_model::ImageKey::of("python:3.13")), suffices: true };
    let constraints = Constraints { image: Added(image), ..Constraints::default() };
    check_spec(
        job_with(constraints),
        level::IMAGES,
        &expect![[r#"
        08011088d2b9c49f3420358a01730a1d0a0c6a6f62732e6578616d706c651206
        7465616d2d611a05747261696e122292011f120408011001180630b0ea014202
        0a005200fa060a801ec8bbf3c103881e01180322003a036164614210feed0000
        0000000000000000000000028201120a100a1b2c3d0000400080000000000000
        05
    "#]],
    );
}

#[test]
fn pod_traits_of_a_job() {
    let traits = PodTraits {
        limits: vec![QuotaAmount::from_milli("limits.cpu", 1_500)],
        priority_class: Some("high".into()),
        is_terminating: true,
        crosses_namespaces: true,
    };
    let constraints =
        Constraints { pod_traits: vec![PodTraits::default(), traits], ..Constraints::default() };
    check_spec(
        job_with(constraints),
        level::RESOURCE_QUOTAS,
        &expect![[r#"
        08011088d2b9c49f3420158a018a010a1d0a0c6a6f62732e6578616d706c6512
        067465616d2d611a05747261696e1239920136120408011001180630b0ea0142
        020a005200fa062182190082191b0a0f0a0a6c696d6974732e63707510dc0b12
        046869676818012001180322003a036164614210feed00000000000000000000
        000000028201120a100a1b2c3d000040008000000000000005
    "#]],
    );
}

#[test]
fn device_claims_of_a_job() {
    let claim = DeviceClaim {
        pod_set: 1,
        template: Some("large".into()),
        is_resolved: true,
        spec: Some("{}".into()),
        gpus: 2,
        by_class: vec![QuotaAmount::of_devices("gpu", 2)],
        devices: vec!["device:a".into()],
        uncounted: Some("why".into()),
    };
    let constraints = Constraints { device_claims: vec![claim], ..Constraints::default() };
    check_spec(
        job_with(constraints),
        level::DEVICE_CLAIMS,
        &expect![[r#"
        08011088d2b9c49f3420168a01ba010a1d0a0c6a6f62732e6578616d706c6512
        067465616d2d611a05747261696e1269920166120408011001180630b0ea0142
        020a005200fa0651a21a4e080112056c61726765180122027b7d280232086465
        766963653a613a03776879422c0a276770752e646576696365636c6173732e72
        65736f757263652e6b38732e696f2f6465766963657310d00f180322003a0361
        64614210feed00000000000000000000000000028201120a100a1b2c3d000040
        008000000000000005
    "#]],
    );
}

#[test]
fn opening_balance_of_a_budget() {
    let opening = Added(OpeningBalance { at: TimeMs(7), spent: MicroUsd(9) });
    let spec = BudgetSpec { opening, ..BudgetSpec::new(MicroUsd(50), 80) };
    check_spec(
        Spec::Budget(spec),
        level::OPENING_BALANCES,
        &expect![[r#"
        08011088d2b9c49f34203e8a01610a200a0f627564676574732e6578616d706c
        6512067465616d2d611a05747261696e120d9a0d0a086410501a040807101218
        0322003a036164614210feed00000000000000000000000000028201120a100a
        1b2c3d000040008000000000000005
    "#]],
    );
}
