//! A bound PersistentVolumeClaim keeps its jobs on one member, and a named volume on those that offer it.

use expect_test::expect;

use muster_model::Volume;

use crate::costs::priced;

/// Reads a member's volumes, such as `corpus:ro,scratch:shared,other:theirs`.
pub fn offers(text: &str) -> Vec<Volume> {
    let offer = |item: &str| {
        let (name, kind) = item.split_once(':').unwrap();
        Volume {
            name: name.into(),
            path: "/data".into(),
            is_read_only: kind == "ro",
            is_shared: kind == "shared",
            namespaces: vec![if kind == "theirs" { "other" } else { "default" }.into()],
        }
    };
    text.split(',').map(offer).collect()
}

#[test]
fn a_job_waits_for_the_lost_member_that_has_its_volume() {
    priced(
        "member a onPrem onprem/berlin 1*8xA100 lapsed
         member b onPrem onprem/berlin 1*8xA100
         claim data a
         job j 1x8 pvc=data,of-the-cluster",
        &expect![[r#"
            Wait default/j: no cluster can take it now; a: is not ready: out of contact since 2026-11-20T10:44:05Z
              a $7.20 on A100
                compute $7.20: 8 x $0.90/h x 1h (expected duration by default), on premises in onprem/berlin, sample of 2026-09-21
                no: is not ready: out of contact since 2026-11-20T10:44:05Z
                fix: wait, or look why its agent is out of contact
              b
                no: lacks the volume of claim data, which is on a
                fix: recreate pvc/data for an empty volume
            smallest fix: a: wait, or look why its agent is out of contact
        "#]],
    );
}

#[test]
fn the_cheapest_member_with_a_copy_gets_the_job() {
    priced(
        "member cheap onPrem onprem/berlin 1*8xA100 volumes=corpus:theirs
         member demand onDemand aws/us-east-1 1*8xA100 volumes=corpus:ro
         member owned onPrem onprem/berlin 1*8xA100 volumes=corpus:ro
         job j 1x8 pvc=corpus",
        &expect![[r#"
            Now default/j: can start now on owned for $7.20
              owned $7.20 on A100
                compute $7.20: 8 x $0.90/h x 1h (expected duration by default), on premises in onprem/berlin, sample of 2026-09-21
              demand $32.80 on A100
                compute $32.80: 8 x $4.10/h x 1h (expected duration by default), on demand in aws/us-east-1, sample of 2026-09-21
              cheap
                no: lacks the volume corpus
                fix: add corpus to the volumes of its entry, if it has that storage
        "#]],
    );
}

#[test]
fn a_job_waits_for_its_writable_volume_and_takes_no_copy() {
    priced(
        "member a onPrem onprem/berlin 1*8xA100 lapsed volumes=scratch:rw
         member b onPrem onprem/berlin 1*8xA100 volumes=scratch:ro
         job j 1x8 pvc=scratch",
        &expect![[r#"
            Wait default/j: no cluster can take it now; a: is not ready: out of contact since 2026-11-20T10:44:05Z
              a $7.20 on A100
                compute $7.20: 8 x $0.90/h x 1h (expected duration by default), on premises in onprem/berlin, sample of 2026-09-21
                no: is not ready: out of contact since 2026-11-20T10:44:05Z
                fix: wait, or look why its agent is out of contact
              b
                no: has only a read-only copy of the writable volume scratch
                fix: give the read-only copies a name of their own
            smallest fix: a: wait, or look why its agent is out of contact
        "#]],
    );
}

#[test]
fn two_members_offer_a_writable_volume_only_if_it_is_one_storage() {
    let members = "member a onPrem onprem/berlin 1*8xA100 volumes=scratch:rw,nfs:shared
                   member b onPrem onprem/berlin 1*8xA100 volumes=scratch:shared,nfs:shared";
    priced(
        &format!("{members}\njob j 1x8 pvc=scratch"),
        &expect![[r#"
        Never default/j: a and b both offer a writable volume scratch, so a retry might not find its files
          a
            no: a and b both offer a writable volume scratch, so a retry might not find its files
            fix: set shared: true in both entries if it is one storage, and otherwise rename one
          b
            no: a and b both offer a writable volume scratch, so a retry might not find its files
            fix: set shared: true in both entries if it is one storage, and otherwise rename one
        smallest fix: set shared: true in both entries if it is one storage, and otherwise rename one
    "#]],
    );
    priced(
        &format!("{members}\njob j 1x8 pvc=nfs"),
        &expect![[r#"
        Now default/j: can start now on a for $7.20
          a $7.20 on A100
            compute $7.20: 8 x $0.90/h x 1h (expected duration by default), on premises in onprem/berlin, sample of 2026-09-21
          b $7.20 on A100
            compute $7.20: 8 x $0.90/h x 1h (expected duration by default), on premises in onprem/berlin, sample of 2026-09-21
    "#]],
    );
}

#[test]
fn a_claim_of_the_hub_hides_a_named_volume() {
    priced(
        "member a onPrem onprem/berlin 1*8xA100 volumes=data:rw
         member b onPrem onprem/berlin 1*8xA100
         claim data b
         job j 1x8 pvc=data",
        &expect![[r#"
            Now default/j: can start now on b for $7.20
              b $7.20 on A100
                compute $7.20: 8 x $0.90/h x 1h (expected duration by default), on premises in onprem/berlin, sample of 2026-09-21
              a
                no: lacks the volume of claim data, which is on b
                fix: recreate pvc/data for an empty volume
        "#]],
    );
}

#[cfg(debug_assertions)]
#[test]
fn mutants_are_caught() {
    muster_model::mutants::assert_each_is_caught(&[
        ("jobs_run_without_their_volumes", the_cheapest_member_with_a_copy_gets_the_job as fn()),
        ("writable_volumes_count_as_copies", two_members_offer_a_writable_volume_only_if_it_is_one_storage),
    ]);
}
