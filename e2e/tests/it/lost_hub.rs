//! All replicas and their disks are lost while jobs run. New machines take over their DNS names, and are restored from a bucket.
//!
//! The names are in a file that is mounted over `/etc/hosts` in the test's own mount namespace.

use std::fs;
use std::net::Ipv4Addr;
use std::os::unix::fs::chown;
use std::path::{Path, PathBuf};
use std::process::Command;

use muster_e2e::local::{
    Federation, Hub, MemberAgent, Options, Script, Seaweed, Witness, job, jobs_path, muster_exe, runs_of,
    until, with_own_mounts,
};
use nix::mount::{MsFlags, mount};
use serde_json::{Value, json};

const BUCKET: &str = "s3://muster/backups";
/// It outlasts the test, and ends by itself after a failure.
const LONG: Script = Script::Beats(6_000);
const REPLICAS: [u8; 3] = [1, 2, 3];
/// The uid of the user that owns the replicas' folders, as `muster-hub` does under systemd.
const HUB_USER: u32 = 4321;

/// The machines of the replicas. Each generation has other addresses.
#[derive(Clone, Copy)]
enum Machines {
    Lost = 1,
    New = 2,
}

/// The files and the bucket of one federation.
struct Site {
    /// It is stopped, and only lends its folder and its kubeconfig.
    federation: Federation,
    folder: PathBuf,
    /// The first replica's configuration, which serves for all.
    config: Value,
    /// The credentials of the bucket.
    variables: Vec<(String, String)>,
}

#[test]
fn a_lost_hub_comes_back_from_its_bucket_under_the_same_names() {
    let bucket = Seaweed::start(Ipv4Addr::LOCALHOST.into()).unwrap();
    let folder = tempfile::tempdir().unwrap();
    with_own_mounts(|| {
        let site = Site::new(folder.path(), &bucket);
        // Threads inherit the mount namespace of their creator.
        tokio::runtime::Runtime::new().unwrap().block_on(Box::pin(lose_and_restore(&site)));
    });
}

async fn lose_and_restore(site: &Site) {
    let federation = &site.federation;
    site.configure(Machines::Lost, false);
    let mut hub = Hub::start_with_env(&federation.dir, site.variables.clone());
    site.wait_for_output("delete cluster sim-001", "").await;
    let members = [join(federation, "east").await, join(federation, "west").await];
    site.store_files();
    let [kept, late] = ["kept", "late"].map(|name| Witness::new(&site.folder, name));
    federation.create(&jobs_path(), &job("kept", &kept.script(LONG), 1)).await;
    let mut waiting = job("late", &late.script(LONG), 1);
    waiting["metadata"]["annotations"] = json!({"muster.sh/placement": "later"});
    federation.create(&jobs_path(), &waiting).await;
    let kept_epoch = wait_for_attempt(federation, "kept", &kept).await;

    // A hub takes its first scheduled backup at once.
    hub.kill(|| site.configure(Machines::Lost, true));
    hub.start_again();
    site.wait_for_output("status", "Last backup").await;
    let placement = json!({"metadata": {"name": "later"}, "spec": {}});
    federation.create("/apis/muster.sh/v1alpha1/namespaces/default/placements", &placement).await;
    let late_epoch = wait_for_attempt(federation, "late", &late).await;

    hub.kill(|| {});
    fs::remove_dir_all(federation.dir.join("controllers")).unwrap();
    site.configure(Machines::New, true);
    site.restore();
    hub.start_again();

    for member in &members {
        member.until_ready(federation).await;
    }
    for (name, witness, epoch) in [("kept", &kept, kept_epoch), ("late", &late, late_epoch)] {
        assert_eq!(wait_for_attempt(federation, name, witness).await, epoch, "{name} keeps its attempt");
    }
    site.check_files();
    assert_eq!((kept.lives().len(), late.lives().len()), (1, 1), "no job has started again");

    site.run("delete job kept late");
    until("the hub to stop the adopted jobs", || async {
        (!kept.is_alive() && !late.is_alive()).then_some(())
    })
    .await;
}

async fn join(federation: &Federation, name: &str) -> MemberAgent {
    let node = json!({"count": 1, "cpu": "8", "memory": "64Gi", "gpu": {"model": "NVIDIA-L4", "count": 2}});
    let location = json!({"provider": "onprem", "region": "berlin"});
    let entry = json!({"name": name, "location": location, "priceClass": "onPrem", "nodes": [node]});
    MemberAgent::join_with(federation, &entry, &[]).await
}

/// Returns the epoch of the job's only live attempt.
async fn wait_for_attempt(federation: &Federation, name: &str, witness: &Witness) -> u64 {
    until(&format!("{name} to run"), || async {
        let mut runs = runs_of(federation, name).await;
        runs.retain(|run| run.phase == "Running" || run.phase == "Granted");
        assert!(runs.len() <= 1, "{runs:?}");
        runs.pop().filter(|run| run.phase == "Running" && witness.is_alive()).map(|run| run.epoch)
    })
    .await
}

impl Site {
    fn new(folder: &Path, bucket: &Seaweed) -> Site {
        let hosts = folder.join("hosts");
        fs::write(&hosts, "127.0.0.1 localhost\n").unwrap();
        mount(Some(&hosts), "/etc/hosts", None::<&str>, MsFlags::MS_BIND, None::<&str>).unwrap();

        // `muster up` makes keys, certificates and configurations, and finds free ports.
        let mut federation =
            Federation::start(&Options { args: vec!["--simulate=1".to_owned()], ..Options::steady() });
        federation.stop();
        let mut config = read_json(&federation.dir.join("controllers/controller-1/config.json"));
        config["store"] = json!({"reserveMib": 0});
        for (replica, number) in config["replicas"].as_array_mut().unwrap().iter_mut().zip(REPLICAS) {
            for port in ["api", "agents", "raft"] {
                replica[port] = replica[port].as_str().unwrap().replace("127.0.0.1", &host(number)).into();
            }
        }
        let path = federation.dir.join("kubeconfig");
        let mut kubeconfig = read_json(&path);
        let api = config["replicas"][0]["api"].as_str().unwrap();
        kubeconfig["clusters"][0]["cluster"]["server"] = format!("https://{api}").into();
        fs::write(path, kubeconfig.to_string()).unwrap();
        Site { federation, folder: folder.to_owned(), config, variables: bucket.variables() }
    }

    /// Points the names at these machines, and writes their configurations.
    fn configure(&self, machines: Machines, takes_backups: bool) {
        let mut hosts = "127.0.0.1 localhost\n".to_owned();
        for number in REPLICAS {
            let address = Ipv4Addr::new(127, 0, machines as u8, number);
            hosts += &format!("{address} {}\n", host(number));
            let data_dir = self.data_dir(number);
            let mut config = self.config.clone();
            config["name"] = json!(format!("controller-{number}"));
            config["dataDir"] = json!(data_dir);
            config["listen"] = json!(address);
            config["ops"] = config["ops"].as_str().unwrap().replace("127.0.0.1", &address.to_string()).into();
            if takes_backups {
                config["backups"] = json!({"to": BUCKET, "schedule": "0 0 29 2 *"});
            }
            fs::create_dir_all(&data_dir).unwrap();
            fs::write(data_dir.join("config.json"), config.to_string()).unwrap();
        }
        fs::write(self.folder.join("hosts"), hosts).unwrap();
    }

    /// The first replica finds the backup, and the others get its URL.
    fn restore(&self) {
        let keys = self.federation.dir.join("keys/secrets.key");
        let mut source = BUCKET.to_owned();
        for number in REPLICAS {
            let data_dir = self.data_dir(number);
            chown(&data_dir, Some(HUB_USER), None).unwrap();
            let config = data_dir.join("config.json");
            let said = self.run(&format!(
                "restore {source} --secrets-key {} --config {}",
                keys.display(),
                config.display()
            ));
            said.split([' ', ';']).find(|word| word.ends_with(".backup")).unwrap().clone_into(&mut source);
            let mut find = Command::new("find");
            let foreign = find.arg(&data_dir).args(["!", "-uid", &HUB_USER.to_string()]).output().unwrap();
            assert!(foreign.status.success() && foreign.stdout.is_empty(), "{foreign:?}");
        }
    }

    fn store_files(&self) {
        for (path, text) in [
            ("photos/part", "pixels"),
            ("code/train.sh", "cat $MUSTER_DATASET_PHOTOS/part > $MUSTER_OUTPUT/weights"),
            ("weights/weights", "42"),
        ] {
            let path = self.folder.join(path);
            fs::create_dir(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }
        self.run("dataset add photos photos");
        self.run("model register iris --from weights");
        self.run("run --name train --workdir code --data photos -- sh train.sh");
    }

    fn check_files(&self) {
        for (line, file, text) in [
            ("dataset get photos --to dataset", "dataset/part", "pixels"),
            ("model get iris@1 --to model", "model/weights", "42"),
            ("outputs job/train --to outputs", "outputs/weights", "pixels"),
            ("run --workdir code --data photos --output new -- sh train.sh", "new/weights", "pixels"),
        ] {
            self.run(line);
            assert_eq!(fs::read_to_string(self.folder.join(file)).unwrap(), text, "{line}");
        }
    }

    fn data_dir(&self, number: u8) -> PathBuf {
        self.federation.dir.join(format!("controllers/controller-{number}"))
    }

    /// Repeats a command until it succeeds and prints these words.
    async fn wait_for_output(&self, line: &str, words: &str) {
        until(line, || async { self.muster(line).ok().filter(|said| said.contains(words)) }).await;
    }

    fn run(&self, line: &str) -> String {
        self.muster(line).unwrap_or_else(|said| panic!("muster {line}: {said}"))
    }

    fn muster(&self, line: &str) -> Result<String, String> {
        let mut command = Command::new(muster_exe());
        command.args(line.split(' ')).current_dir(&self.folder).envs(self.variables.clone());
        let output = command.env("KUBECONFIG", self.federation.dir.join("kubeconfig")).output().unwrap();
        let said = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        if output.status.success() { Ok(said) } else { Err(said) }
    }
}

fn host(number: u8) -> String {
    format!("hub-{number}.muster.test")
}

fn read_json(path: &Path) -> Value {
    serde_json::from_slice(&fs::read(path).unwrap()).unwrap()
}
