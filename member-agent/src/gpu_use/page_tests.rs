//! Pages whose values contradict each other, or may only mean that the exporter has not found a pod's work.

use expect_test::{Expect, expect};

use super::page::Page;

const ENGINE: &str = "DCGM_FI_PROF_GR_ENGINE_ACTIVE";
const UTIL: &str = "DCGM_FI_DEV_GPU_UTIL";
const AMD_BUSY: &str = "amd_gpu_gfx_busy_instantaneous";
const AMD_ACTIVITY: &str = "amd_gpu_gfx_activity";

const WHOLE: &str = r#"gpu="0""#;
const OURS: &str = r#"gpu="0",namespace="team",pod="train""#;
const OUR_SHARE: &str = r#"gpu="0",namespace="team",pod="train",vgpu="1""#;
const OTHER_SHARE: &str = r#"gpu="0",namespace="team",pod="serve",vgpu="2""#;

/// A metric, its labels and its value.
type Line<'a> = (&'a str, &'a str, &'a str);

fn page(lines: &[Line<'_>]) -> Page {
    let mut page = Page::default();
    for (metric, labels, value) in lines {
        page.add_line(&format!("{metric}{{{labels}}} {value}"), 0);
    }
    page
}

/// Compares the activity of the pod `team/train` on each page.
#[track_caller]
fn check(pages: &[&[Line<'_>]], expected: &Expect) {
    let mut seen = Vec::new();
    for lines in pages {
        let gpu = page(lines).of_pod("team", "train").remove(0);
        seen.push(format!("{:?} {}", gpu.percent, gpu.warning).trim_end().to_owned());
    }
    expected.assert_eq(&seen.join("\n"));
}

#[test]
fn the_busier_metric_wins_and_a_disagreement_is_named() {
    check(
        &[
            &[(ENGINE, OURS, "0.000000"), (UTIL, OURS, "100")],
            &[(ENGINE, OURS, "0.9"), (UTIL, OURS, "0")],
            &[(ENGINE, OURS, "0.62"), (UTIL, OURS, "100")],
            &[(ENGINE, OURS, "0"), (UTIL, OURS, "0")],
            &[(UTIL, OURS, "0"), ("DCGM_FI_DEV_ENC_UTIL", OURS, "35"), ("DCGM_FI_DEV_DEC_UTIL", OURS, "0")],
        ],
        &expect![[r#"
            Some(100) DCGM_FI_PROF_GR_ENGINE_ACTIVE shows 0% and DCGM_FI_DEV_GPU_UTIL 100%, so the higher counts; if that lasts, restart the exporter
            Some(90) DCGM_FI_DEV_GPU_UTIL shows 0% and DCGM_FI_PROF_GR_ENGINE_ACTIVE 90%, so the higher counts; if that lasts, restart the exporter
            Some(100)
            Some(0)
            Some(35)"#]],
    );
}

#[test]
fn a_zero_of_the_only_metric_is_in_doubt() {
    let slice = r#"gpu="1",GPU_I_ID="7",namespace="team",pod="train""#;
    check(
        &[
            &[(ENGINE, slice, "0")],
            &[(ENGINE, slice, "0.02")],
            &[(ENGINE, slice, "0"), (ENGINE, WHOLE, "0"), (UTIL, WHOLE, "100")],
        ],
        &expect![[r#"
            Some(0) DCGM_FI_PROF_GR_ENGINE_ACTIVE is its only metric, and can stick at 0%; if the pod is at work, restart the exporter
            Some(2)
            None DCGM_FI_PROF_GR_ENGINE_ACTIVE shows 0% also for a busy GPU of this Node, so the use is unknown; if that lasts, restart the exporter"#]],
    );
}

#[test]
fn a_share_is_idle_only_if_the_pods_explain_the_whole_gpu() {
    let our_second_share = r#"gpu="0",namespace="team",pod="train",vgpu="3""#;
    check(
        &[
            &[(UTIL, WHOLE, "95"), (UTIL, OUR_SHARE, "0"), (UTIL, OTHER_SHARE, "0")],
            &[(UTIL, WHOLE, "0"), (ENGINE, OUR_SHARE, "0.9"), (UTIL, OUR_SHARE, "0")],
            &[(UTIL, WHOLE, "95"), (UTIL, OUR_SHARE, "0"), (UTIL, OTHER_SHARE, "40")],
            &[(UTIL, WHOLE, "NaN"), (UTIL, OUR_SHARE, "0")],
            &[(UTIL, WHOLE, "90"), (UTIL, OUR_SHARE, "40"), (UTIL, our_second_share, "40")],
            &[(UTIL, WHOLE, "95"), (UTIL, OUR_SHARE, "0"), (UTIL, OTHER_SHARE, "88")],
            &[(UTIL, WHOLE, "0"), (UTIL, OUR_SHARE, "0"), (UTIL, OTHER_SHARE, "0")],
            // Exporters before 4.8.2 copy the whole GPU's value.
            &[(UTIL, OUR_SHARE, "70"), (UTIL, OTHER_SHARE, "70")],
        ],
        &expect![[r#"
            None the GPU is 95% active, but its pods explain only 0%, so this pod's use is unknown; give the exporter's Pod hostPID: true and automountServiceAccountToken: true, with the right to watch Pods
            None the GPU is 90% active, but its pods explain only 0%, so this pod's use is unknown; give the exporter's Pod hostPID: true and automountServiceAccountToken: true, with the right to watch Pods
            None the GPU is 95% active, but its pods explain only 40%, so this pod's use is unknown; give the exporter's Pod hostPID: true and automountServiceAccountToken: true, with the right to watch Pods
            None
            Some(90) the GPU is 90% active, but its pods explain only 40%, so the rest counts for this pod; give the exporter's Pod hostPID: true and automountServiceAccountToken: true, with the right to watch Pods
            Some(0)
            Some(0)
            Some(70)"#]],
    );
}

#[test]
fn a_pod_with_a_whole_gpu_has_all_its_activity_and_memory() {
    let (used, free) = ("DCGM_FI_DEV_FB_USED", "DCGM_FI_DEV_FB_FREE");
    let lines =
        [(UTIL, WHOLE, "95"), (UTIL, OURS, "0"), (used, WHOLE, "3"), (used, OURS, "0"), (free, OURS, "5")];
    check(
        &[&lines],
        &expect![
            "Some(95) the line for its processes shows 0% and that for the whole GPU 95%, so the higher counts; give the exporter's Pod hostPID: true and automountServiceAccountToken: true, with the right to watch Pods"
        ],
    );
    let gpu = page(&lines).of_pod("team", "train").remove(0);
    assert_eq!((gpu.memory_bytes, gpu.memory_total_bytes), (Some(3 << 20), Some(8 << 20)));
}

#[test]
fn partitions_of_an_amd_gpu_have_their_own_activity() {
    let partition = |id: u8, pod: &str| {
        format!(
            r#"gpu_id="{id}",gpu_partition_id="{id}",gpu_compute_partition_type="cpx",serial_number="7",namespace="team",pod="{pod}""#
        )
    };
    let (first, second, neighbour) = (partition(0, "train"), partition(1, "train"), partition(2, "serve"));
    let core = |index: u8| format!(r#"xcc_index="{index}",{second}"#);
    let unpartitioned =
        r#"gpu_id="0",gpu_partition_id="0",gpu_compute_partition_type="spx",namespace="team",pod="train""#;
    check(
        &[
            &[(AMD_ACTIVITY, &second, "0"), (AMD_BUSY, &core(0), "90"), (AMD_BUSY, &core(1), "0")],
            &[(AMD_ACTIVITY, &first, "0"), (AMD_BUSY, &first, "90")],
            &[(AMD_ACTIVITY, &first, "0")],
            &[(AMD_ACTIVITY, &first, "80"), (AMD_BUSY, &first, "0"), (AMD_BUSY, &neighbour, "100")],
            &[(AMD_ACTIVITY, &first, "80"), (AMD_BUSY, &first, "0"), (AMD_BUSY, &neighbour, "0")],
            &[(AMD_ACTIVITY, unpartitioned, "0"), (AMD_BUSY, unpartitioned, "90")],
            &[(AMD_ACTIVITY, unpartitioned, "0")],
        ],
        &expect![[r#"
            Some(90)
            Some(90)
            None
            Some(0)
            Some(80) gpu_gfx_busy_instantaneous shows 0% and gpu_gfx_activity 80%, so the higher counts; if that lasts, restart the exporter
            Some(90) gpu_gfx_activity shows 0% and gpu_gfx_busy_instantaneous 90%, so the higher counts; if that lasts, restart the exporter
            Some(0)"#]],
    );
}

#[cfg(debug_assertions)]
#[test]
fn mutants_that_call_a_busy_gpu_idle_are_caught() {
    muster_model::mutants::assert_each_is_caught(&[
        ("quieter_source_wins", the_busier_metric_wins_and_a_disagreement_is_named as fn()),
        ("unattributed_zero_is_idle", a_share_is_idle_only_if_the_pods_explain_the_whole_gpu),
    ]);
}
