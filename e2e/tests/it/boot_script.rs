//! The boot script of cloud machines, with a stepped clock and fakes for the programs that would change this machine.

use std::process::Command;

use muster_e2e::local::{Federation, MemberAgent, Options, until};
use serde_json::json;

use crate::sandbox::checkout;

/// Fakes for the commands that would act outside the test's folder. `sleep` advances the clock and calls the test's `meanwhile`.
const FAKES: &str = r#"
    NOW=0 CONTACT_FILE=contact
    seconds_since_boot() { echo $NOW; }
    sleep() { NOW=$((NOW + $1)); ((NOW < 9000)) || { echo "still on"; exit; }; meanwhile; }
    meanwhile() { :; }
    systemctl() { echo "$1 at $NOW"; }
    service() { echo "service $*"; }
    put() { cat >"${1##*/}"; }
    kubectl() { return 1; }
"#;

/// Runs shell commands after the script's definitions and the fakes. Returns their output.
fn run(settings: &str, commands: &str) -> String {
    let folder = tempfile::tempdir().expect("a folder");
    std::fs::write(folder.path().join("machine.env"), settings).expect("a file");
    let mut bash = Command::new("bash");
    bash.arg("-c").arg(format!(". \"$0\"\n{FAKES}\n{commands}"));
    bash.arg(checkout().join("terraform/parts/machines/boot.sh"));
    bash.env("MUSTER_MACHINE_ENV", "./machine.env").current_dir(folder.path());
    String::from_utf8(bash.output().expect("bash runs").stdout).expect("text").trim().to_owned()
}

fn power_off(role: &str, fakes: &str) -> String {
    run(&format!("ROLE={role} NODE=n POWER_OFF_AFTER=3600"), &format!("{fakes}\npower_off_without_hub"))
}

#[test]
fn the_control_machine_powers_off_after_the_last_contact() {
    let contact_while = |condition: &str| {
        power_off("control", &format!("meanwhile() {{ if (({condition})); then echo $NOW >contact; fi; }}"))
    };
    assert_eq!(contact_while("0"), "poweroff at 3600", "the agent never joined");
    assert_eq!(contact_while("NOW <= 600"), "poweroff at 4200");
    assert_eq!(contact_while("NOW == 3540 || NOW == 7080"), "still on", "each contact starts the time anew");
}

#[test]
fn gpu_machines_follow_what_the_control_machine_publishes() {
    let control = r#"
        meanwhile() { echo 17 >contact; }
        kubectl() { echo "$*" >>calls; }
        systemctl() { cat calls; }
    "#;
    let published = "annotate node n --overwrite --request-timeout=20s muster.sh/hub-contact=17";
    assert_eq!(power_off("control", control), published);
    let worker = |answer: &str| power_off("worker", &format!("kubectl() {{ {answer}; }}"));
    assert_eq!(worker("echo $NOW"), "still on");
    assert_eq!(worker("echo $((NOW < 600 ? NOW : 600))"), "poweroff at 4200", "the hub is gone");
    assert_eq!(worker("((NOW <= 600)) && echo $NOW"), "poweroff at 4200", "the control machine is gone");
    assert_eq!(worker("((NOW % 120 == 60)) && echo 17"), "poweroff at 3660", "failures are no news");
    assert_eq!(worker("((NOW % 120 == 0)) || echo 17"), "poweroff at 3660", "empty answers are no news");
}

#[test]
fn the_node_token_is_deleted_before_the_agent_starts() {
    let start = |seconds: u32| {
        let settings = format!(
            "ROLE=control POWER_OFF_AFTER={seconds} GPUS=8 WORKERS=1 NODE_TOKEN=abcdef.secret \
             ENTRY= JOIN_TOKEN= MEMBER= JOIN_URL= CA_PIN="
        );
        run(&settings, "nodes() { echo 8; }; kubectl() { echo \"$*\"; }; start_agent")
    };
    let said = start(0);
    assert!(said.starts_with("-n kube-system delete secret bootstrap-token-abcdef "), "{said}");
    assert!(said.contains("service muster-agent") && !said.contains("--contact-file"), "{said}");
    assert!(start(60).contains("--contact-file contact"));
}

#[test]
fn gpu_machines_pass_on_the_notice_period_that_they_requested() {
    let service = |seconds: u32| {
        run(&format!("ROLE=worker CLOUD=gcp NODE=n NOTICE_SECONDS={seconds}"), "watch_notices")
    };
    assert!(service(0).contains("agent notices --cloud gcp --node n Environment="), "{}", service(0));
    assert!(service(120).contains("--node n --notice-period 120s Environment="), "{}", service(120));
}

#[test]
fn packages_are_installed_once_the_lock_of_apt_is_free() {
    let install = |update: &str| {
        let apt = format!("apt-get() {{ if [ $1 = update ]; then {update}; else [ -e lists ]; fi; }}");
        run("ROLE=worker", &format!("{apt}\nretry install_packages containerd; echo installed at $NOW"))
    };
    assert_eq!(install("((NOW >= 120)) && touch lists"), "installed at 120");
    assert_eq!(install("touch lists; false"), "installed at 0", "another source is broken");
    assert_eq!(install("false"), "", "the retries end");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_agent_records_each_contact_with_the_hub() {
    let federation = Federation::start(&Options::steady());
    let file = federation.dir.join("contact");
    let entry = json!({
        "name": "rented", "priceClass": "spot", "location": {"provider": "aws", "region": "test"},
        "nodes": [{"count": 1, "cpu": "1", "memory": "1Gi"}],
    });
    let flags = ["--contact-file", file.to_str().expect("a path")];
    let _agent = MemberAgent::join_with(&federation, &entry, &flags).await;
    let contact = || std::fs::read_to_string(&file).ok()?.trim().parse::<u64>().ok();
    let first = until("a contact", || async { contact() }).await;
    until("a later contact", || async { contact().filter(|time| *time > first) }).await;
}
