//! A restored hub adopts a member's attempts before sending its desired set.

use expect_test::expect;
use muster_core::State;
use muster_model::snapshot::Header;
use muster_model::{Command, HeldAttempt, Key, MemberName, Owner, PartitionPolicy, Principal, Spec};

use crate::hub::{Hub, create, hello_with, incarnation, job_spec, running, show};

/// The hub from a backup of this state, a minute later, with a leader that has caught up.
fn restored(backup: &State, at: u64) -> Hub {
    let header = Header { restored: true, ..backup.header() };
    let objects = backup.objects().map(|object| muster_model::Object::clone(object));
    Hub::elected(State::restore(&header, objects).expect("a whole backup"), at + 60_000)
}

fn held(hub: &Hub, name: &str) -> HeldAttempt {
    let object = hub.state.get(&Key::job("default", name)).expect("the job");
    let attempt = object.job().and_then(|job| job.attempt.as_deref()).expect("a live attempt");
    HeldAttempt {
        job: object.key.clone(),
        uid: object.meta.uid,
        epoch: attempt.epoch,
        assignment: attempt.assignment.clone(),
    }
}

/// One member, a job that was in the queue at the backup and runs now, and one that the backup does not know.
fn lost() -> (State, Hub) {
    let mut lost = Hub::new(&["a"]);
    lost.connect(1, "a");
    let spec = Spec::Job(std::sync::Arc::new(job_spec(PartitionPolicy::Keep)));
    lost.apply(create(Key::job("default", "old"), spec));
    let backup = State::clone(&lost.state);
    lost.commit();
    lost.create_job("new", PartitionPolicy::Keep);
    (backup, lost)
}

#[test]
fn a_member_is_told_what_to_run_after_what_it_runs_was_taken_over() {
    let (backup, lost) = lost();
    let mut hub = restored(&backup, lost.at);
    assert_eq!(show(&hub.wait(5_000)), "", "nothing is placed before the member has told");
    hub.open_session(1, "a");
    let reports = ["old", "new"].map(|name| lost.report(name, running())).to_vec();
    let held = ["old", "new"].map(|name| held(&lost, name)).to_vec();
    hub.say(1, hello_with("a", 1, reports, held));
    expect![[r#"
        to 1: ack 0 renews 0
        propose adopt from a: old, new
    "#]]
    .assert_eq(&show(&hub.read_done()));
    expect![[r#"
        to 1: full [old]
        to 1: delta [] gone 1
        propose reports of a/1: old
        propose ready a true
        to 1: taken 0
    "#]]
    .assert_eq(&show(&hub.commit()));
    assert_eq!(hub.epoch("old"), lost.epoch("old"));
}

#[test]
fn what_nobody_runs_is_placed_once_all_have_told() {
    let (backup, lost) = lost();
    let mut hub = restored(&backup, lost.at);
    hub.open_session(1, "a");
    hub.say(1, hello_with("a", 1, vec![], vec![]));
    hub.read_done();
    let said = show(&hub.commit());
    assert!(said.contains("propose plan old on a"), "{said}");
    assert!(hub.epoch("old") > lost.epoch("old"));
}

#[test]
fn an_adoption_of_unknown_outcome_is_asked_for_again() {
    let (backup, lost) = lost();
    let mut hub = restored(&backup, lost.at);
    hub.open_session(1, "a");
    hub.say(1, hello_with("a", 1, vec![], vec![held(&lost, "old")]));
    hub.read_done();
    assert_eq!(show(&hub.lose_proposals()), "");
    expect![[r#"
        to 1: ack 1 renews 0
        propose adopt from a: old
    "#]]
    .assert_eq(&show(&hub.contact(1, 1)));
}

#[test]
fn an_agent_with_another_folder_is_refused_until_the_member_is_declared_lost() {
    let (backup, lost) = lost();
    let mut hub = restored(&backup, lost.at);
    hub.wait(20_000);
    hub.open_session(1, "a");
    expect![[r#"
        close 1: the hub was restored, and this agent's folder is not the one that a had: if what ran there is over, say so with `muster cluster declare-lost a`
    "#]]
    .assert_eq(&show(&hub.say(1, hello_with("a", 2, vec![], vec![]))));
    let (member, principal) = (MemberName::new("a"), Principal::new("petra"));
    hub.apply(Command::DeclareLost { member, principal });
    hub.connect_as(2, "a", 2, vec![]);
    hub.commit();
    let holder = hub.job("old").attempt.as_ref().and_then(|attempt| attempt.incarnation.clone());
    assert_eq!(holder, Some(incarnation(2)));
}

/// Returns a restored hub that has the suspended job `owner` and has heard `b`, and an attempt on `a` that it does not know.
fn with_stray() -> (Hub, HeldAttempt) {
    let mut lost = Hub::new(&["a", "b"]);
    lost.connect(1, "a");
    lost.create_as("owner", muster_model::JobSpec { suspend: true, ..job_spec(PartitionPolicy::Keep) });
    let backup = State::clone(&lost.state);
    lost.create_job("step-1", PartitionPolicy::Keep);
    let stray = HeldAttempt { uid: muster_model::Uid(77), ..held(&lost, "step-1") };
    let mut hub = restored(&backup, lost.at);
    greet(&mut hub, 1, "b", vec![]);
    (hub, stray)
}

fn greet(hub: &mut Hub, session: u64, member: &str, held: Vec<HeldAttempt>) {
    hub.open_session(session, member);
    hub.say(session, hello_with(member, 1, vec![], held));
    hub.read_done();
    hub.commit();
}

fn create_child(hub: &mut Hub, name: &str) {
    let uid = hub.state.get(&Key::job("default", "owner")).expect("the owner").meta.uid;
    let spec = Spec::Job(job_spec(PartitionPolicy::Keep).into());
    let Command::Put(mut put) = create(Key::job("default", name), spec) else { unreachable!() };
    put.owners.push(Owner {
        api_version: "batch/v1".into(),
        kind: "Job".into(),
        name: "owner".into(),
        uid,
        controller: true,
        block_deletion: false,
    });
    hub.apply(Command::Put(put));
    hub.commit();
}

#[test]
fn a_child_waits_for_all_members_and_then_for_its_stray() {
    for name in ["step-1", "step-2"] {
        let (mut hub, stray) = with_stray();
        create_child(&mut hub, name);
        create_child(&mut hub, "other-1");
        assert_eq!(hub.job(name).attempts, 0, "it may run on a");
        greet(&mut hub, 2, "a", vec![stray.clone()]);
        assert_eq!([hub.job(name).attempts, hub.job("other-1").attempts], [0, 1]);

        let mut hub = Hub::elected(State::clone(&hub.state), hub.at);
        greet(&mut hub, 1, "b", vec![]);
        greet(&mut hub, 2, "a", vec![stray]);
        assert_eq!(hub.job(name).attempts, 0, "the new leader finds the stray too");
        let said = show(&hub.wait(5_000));
        assert!(said.contains("close 2: the restored hub asks again") && !said.contains("close 1"), "{said}");
        greet(&mut hub, 3, "a", vec![]);
        assert_eq!(hub.job(name).attempts, 1);
    }
}

#[test]
fn a_job_that_is_submitted_again_waits_until_the_member_of_its_stray_is_declared_lost() {
    let (mut hub, stray) = with_stray();
    greet(&mut hub, 2, "a", vec![stray]);
    hub.create_job("step-1", PartitionPolicy::Keep);
    hub.apply(Command::SetReady { member: MemberName::new("a"), ready: false });
    hub.commit();
    assert_eq!(hub.job("step-1").attempts, 0, "silence ends nothing");
    hub.apply(Command::DeclareLost { member: MemberName::new("a"), principal: Principal::new("petra") });
    hub.commit();
    assert_eq!(hub.job("step-1").attempts, 1);
}

#[test]
#[cfg(debug_assertions)]
fn the_mutants_of_strays_are_caught() {
    let test: fn() = a_child_waits_for_all_members_and_then_for_its_stray;
    muster_model::mutants::assert_each_is_caught(&[
        ("children_start_before_members_told", test),
        ("jobs_start_beside_strays", test),
        ("elections_forget_strays", test),
    ]);
}
