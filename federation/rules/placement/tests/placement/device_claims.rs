//! Jobs with `resourceClaims`: the member and price that they get, and when they wait.

use std::sync::Arc;

use muster_model::*;
use muster_placement::{ClaimProblem, Rejected};

use crate::fixture::{NOW, World, world};

/// The GPUs of `plugin` come from a device plugin, and those of the others from a driver.
const FLEET: &str = "price onprem/berlin A100 1.00
    price onprem/berlin H100 2.00
    member large onPrem onprem/berlin 1*8xH100 kube nodes:device-claims-only:=:0 nodes:device:large=x:0
    member plugin onPrem onprem/berlin 1*8xH100 kube
    member small onPrem onprem/berlin 1*8xA100 kube nodes:device:small=x:0";

fn counted(gpus: u32, device: &str) -> DeviceClaim {
    let (template, spec) = (Some("gpus".into()), Some("{}".into()));
    DeviceClaim {
        template,
        is_resolved: true,
        spec,
        gpus,
        devices: vec![device.into()],
        ..DeviceClaim::default()
    }
}

fn uncounted() -> DeviceClaim {
    DeviceClaim { is_resolved: true, uncounted: Some("why".into()), ..DeviceClaim::default() }
}

fn with_claim(lines: &str, claim: DeviceClaim) -> World {
    let mut world = world(&format!("{FLEET}\n{lines}"));
    let mut job = world.job("j").clone();
    Arc::make_mut(&mut job.spec).set_device_claims(vec![claim]);
    world.put(Key::job("default", "j"), Status::Job(Box::new(job)), false);
    world
}

fn feasible(world: &World) -> Vec<String> {
    let clusters = world.explain("j").clusters;
    let mut names: Vec<_> =
        clusters.iter().filter(|one| one.is_feasible()).map(|one| one.name.to_string()).collect();
    names.sort();
    names
}

fn rejection(world: &World, member: &str) -> Option<Rejected> {
    world.explain("j").clusters.into_iter().find(|one| one.name.as_str() == member)?.rejected
}

#[test]
fn a_claim_chooses_the_member_and_is_priced_by_its_count() {
    for job in ["job j 2x0", "job j 2x0 gpus=any:H100:1"] {
        let world = with_claim(job, counted(2, "device:large"));
        assert_eq!(feasible(&world), ["large"], "{job}");
        let quote = world.explain("j").clusters.into_iter().find_map(|one| one.quote).expect("a price");
        assert_eq!(quote.hourly, MicroUsd(8_000_000), "{job}");
        assert_eq!(rejection(&world, "plugin"), Some(Rejected::Claim(ClaimProblem::NoDevice("gpus".into()))));
    }
    assert!(feasible(&with_claim("job j 3x0", counted(4, "device:large"))).is_empty(), "it has eight");
}

#[test]
fn a_resource_name_gets_only_gpus_that_the_cluster_gives_for_it() {
    let plain = world(&format!("{FLEET}\njob j 1x1"));
    assert_eq!(feasible(&plain), ["plugin", "small"]);
    assert_eq!(rejection(&plain, "large"), Some(Rejected::Claim(ClaimProblem::OnlyByClaim)));
    assert_eq!(feasible(&world(&format!("{FLEET}\njob j 1x0"))).len(), 3);
}

#[test]
fn a_class_has_its_own_price_or_that_of_its_product() {
    let class = format!("{DEVICE_CLASS}gpu");
    let member = format!(
        "member named onPrem onprem/berlin 1*8x{class} kube nodes:device-product:=H100:0 nodes:device:named=x:0"
    );
    let hourly = |world: &World| {
        assert_eq!(feasible(world), ["named"]);
        world.explain("j").clusters.into_iter().find_map(|one| one.quote).expect("a price").hourly
    };
    for (row, want) in [(String::new(), 2_000_000), (format!("price onprem/berlin {class} 1.50"), 1_500_000)]
    {
        for job in [format!("job j 1x1 model={class}"), format!("job j 1x1 model={class} gpus=any:{class}")] {
            assert_eq!(hourly(&world(&format!("{FLEET}\n{member}\n{row}\n{job}"))), MicroUsd(want), "{job}");
        }
        let claimed = with_claim(&format!("{member}\n{row}\njob j 1x0"), counted(1, "device:named"));
        assert_eq!(hourly(&claimed), MicroUsd(want));
    }
    let mixed = with_claim(&format!("{member}\njob j 1x1"), counted(1, "device:named"));
    assert!(feasible(&mixed).is_empty(), "the member has no nvidia.com/gpu");
}

fn set_quota(world: &mut World, name: &str, count: u64) {
    let hard = vec![QuotaAmount::from_milli(name, count * 1_000)];
    let spec = Arc::new(ResourceQuotaSpec { hard, ..ResourceQuotaSpec::default() });
    let status = Status::ResourceQuota(Box::new(ResourceQuota::new(&spec)));
    world.put(Key::new(kinds::RESOURCE_QUOTA, "default", "team"), status, false);
}

#[test]
fn claimed_gpus_count_in_resource_quotas() {
    let class = format!("{DEVICE_CLASS}gpu");
    let member = format!("member named onPrem onprem/berlin 1*8x{class} kube nodes:device:named=x:0");
    let beside_a_device = format!("job j 2x1 model={class}");
    for (job, name, needed) in [
        ("job j 2x0", "requests.nvidia.com/gpu".to_owned(), 4),
        ("job j 2x0", "gpu.deviceclass.resource.k8s.io/devices".to_owned(), 4),
        (beside_a_device.as_str(), "requests.nvidia.com/gpu".to_owned(), 4),
        (beside_a_device.as_str(), format!("requests.{class}"), 2),
        (beside_a_device.as_str(), "gpu.deviceclass.resource.k8s.io/devices".to_owned(), 6),
    ] {
        let by_class = vec![QuotaAmount::of_devices("gpu", 2)];
        let claim = DeviceClaim { by_class, ..counted(2, "device:named") };
        let mut world = with_claim(&format!("{member}\n{job}"), claim);
        set_quota(&mut world, &name, needed - 1);
        let summary = world.explain("j").summary();
        assert!(summary.contains(&format!("requested: {name}={needed},")), "{job}: {summary}");
        set_quota(&mut world, &name, needed);
        assert_eq!(feasible(&world), ["named"], "{job}, {name}");
        set_quota(&mut world, "other.deviceclass.resource.k8s.io/devices", 0);
        assert_eq!(feasible(&world), ["named"], "{job}");
    }
}

#[test]
fn a_claim_that_is_not_counted_waits_under_a_quota_on_gpus() {
    let mut world = with_claim("job j 1x0", uncounted());
    for (name, members) in
        [("requests.nvidia.com/gpu", 0), ("gpu.deviceclass.resource.k8s.io/devices", 0), ("pods", 3)]
    {
        set_quota(&mut world, name, 100);
        assert_eq!(feasible(&world).len(), members, "{name}");
    }
}

#[test]
fn a_claim_that_is_not_counted_starts_only_without_a_budget() {
    assert!(feasible(&with_claim("job j 1x0", DeviceClaim::default())).is_empty(), "it is unresolved");
    let mut world = with_claim("job j 1x0", uncounted());
    assert_eq!(feasible(&world).len(), 3);
    let budget = Budget::new(BudgetSpec::new(MicroUsd(1_000_000), 80), NOW);
    let key = Key::new(kinds::BUDGET, "default", "month");
    world.put(key.clone(), Status::Budget(Box::new(budget)), false);
    assert!(feasible(&world).is_empty());
    assert!(world.explain("j").summary().contains("cannot count its devices: why"));
    world.remove(&key);
    assert_eq!(feasible(&world).len(), 3);
}

#[test]
fn only_templates_of_the_hub_need_a_recent_agent() {
    let lines = "member old onPrem onprem/berlin 1*8xA100 kube oldagent\njob j 1x0";
    assert_eq!(rejection(&with_claim(lines, uncounted()), "old"), None);
    let travels = DeviceClaim { spec: Some("{}".into()), ..uncounted() };
    assert_eq!(
        rejection(&with_claim(lines, travels), "old"),
        Some(Rejected::AgentTooOld(level::DEVICE_CLAIMS))
    );
}

#[cfg(debug_assertions)]
#[test]
fn mutants_of_claims_are_caught() {
    mutants::assert_each_is_caught(&[
        ("claims_take_any_node", a_claim_chooses_the_member_and_is_priced_by_its_count as fn()),
        ("claimed_gpus_hide_behind_a_device", claimed_gpus_count_in_resource_quotas as fn()),
        ("uncounted_claims_start", a_claim_that_is_not_counted_starts_only_without_a_budget as fn()),
    ]);
}
