//! The variables by which Open MPI, MPICH and Intel MPI find the gang. The job's own values win.

use std::collections::BTreeMap;

use muster_model::{mutant, variable};

use crate::gang::{BIN, Gang, HOSTS, HYDRA_HOSTS, RSH};
use crate::own_settings::OwnSettings;
use crate::pod;

/// The variables that every shell sets for itself.
const OF_EACH_SHELL: [&str; 4] = ["_", "OLDPWD", "PWD", "SHLVL"];

/// Returns the variables to add for the job's command, which has these words.
pub(crate) fn for_launchers(gang: &Gang, words: &[String]) -> BTreeMap<String, String> {
    let path = |name| gang.path(name).to_string_lossy().into_owned();
    // Containers often run as root, which Open MPI refuses unless it is told twice.
    let mut defaults =
        vec![("OMPI_ALLOW_RUN_AS_ROOT", "1".to_owned()), ("OMPI_ALLOW_RUN_AS_ROOT_CONFIRM", "1".to_owned())];
    if !gang.is_allocation() {
        let own = OwnSettings::find(gang, words);
        defaults.extend(open_mpi(&path(HOSTS), &path(RSH), &own));
        defaults.extend(hydra(&path(HYDRA_HOSTS), &path(RSH), gang.slots));
        defaults.extend(interface(gang, &own));
    }
    defaults.retain(|(name, _)| std::env::var_os(name).is_none());
    let search = std::env::var("PATH").unwrap_or_else(|_| "/usr/bin:/bin".to_owned());
    defaults.push(("PATH", format!("{}:{search}", path(BIN))));
    defaults.push((variable::HOSTFILE, path(HOSTS)));
    defaults.push((variable::RSH, path(RSH)));
    defaults.into_iter().map(|(name, value)| (name.to_owned(), value)).collect()
}

/// Returns the variables that the command has set or changed. The other pods get these, and keep the rest of their own,
/// such as their GPUs and folders.
pub(crate) fn changed(gang: &Gang) -> BTreeMap<String, String> {
    let is_new = |name: &str, value: &str| {
        !gang.first_variables.contains(&gang.mark(name, value))
            || mutant!(workers_get_the_first_pods_variables)
    };
    pod::variables()
        .filter(|(name, value)| is_new(name, value) && !OF_EACH_SHELL.contains(&name.as_str()))
        .collect()
}

/// Version 5 reads the variables of its runtime, PRRTE. Only the first pod has the remote shell, so it starts all daemons
/// itself. A daemon still fails unless the first word of that shell is a program in its own pod. It stays attached, so that
/// its errors reach the log, and its pod waits for it during a stop. Binding would give each rank one core, which its data
/// loaders share.
fn open_mpi(hosts: &str, rsh: &str, own: &OwnSettings) -> Vec<(&'static str, String)> {
    let agent = format!("/bin/sh {rsh}");
    let mut settings = vec![
        (["OMPI_MCA_orte_default_hostfile", "PRTE_MCA_prte_default_hostfile"], hosts),
        (["OMPI_MCA_plm_rsh_agent", "PRTE_MCA_plm_ssh_agent"], &agent),
        (["OMPI_MCA_orte_leave_session_attached", "PRTE_MCA_prte_leave_session_attached"], "1"),
        (["OMPI_MCA_plm_rsh_no_tree_spawn", "PRTE_MCA_plm_ssh_no_tree_spawn"], "1"),
        (["OMPI_MCA_plm_rsh_num_concurrent", "PRTE_MCA_plm_ssh_num_concurrent"], "256"),
    ];
    if !own.counts_cores() {
        settings
            .push((["OMPI_MCA_hwloc_base_binding_policy", "PRTE_MCA_hwloc_default_binding_policy"], "none"));
    }
    settings.into_iter().flat_map(|(names, value)| names.map(|name| (name, value.to_owned()))).collect()
}

/// Hydra is the launcher of MPICH and Intel MPI. MPICH's would give every rank all variables of the first pod.
fn hydra(hosts: &str, rsh: &str, slots: u32) -> Vec<(&'static str, String)> {
    let settings = [
        (["HYDRA_HOST_FILE", "I_MPI_HYDRA_HOST_FILE"], hosts),
        (["HYDRA_LAUNCHER", "I_MPI_HYDRA_BOOTSTRAP"], "ssh"),
        (["HYDRA_LAUNCHER_EXEC", "I_MPI_HYDRA_BOOTSTRAP_EXEC"], rsh),
    ];
    let shared = settings.into_iter().flat_map(|(names, value)| names.map(|name| (name, value.to_owned())));
    let of_one = [
        ("HYDRA_ENV", "none".to_owned()),
        ("I_MPI_HYDRA_BRANCH_COUNT", "0".to_owned()),
        ("I_MPI_PERHOST", slots.to_string()),
    ];
    shared.chain(of_one).collect()
}

/// Names the interface between the pods, if it has one name in all of them.
///
/// Hydra would otherwise announce a host name that other pods cannot resolve. Open MPI would try every interface
/// but loopback, also a bridge that has the same address on each machine. It never connects two hosts over loopback.
fn interface(gang: &Gang, own: &OwnSettings) -> Vec<(&'static str, String)> {
    let first = &gang.hosts[0].facts;
    let is_common = |name: &String| gang.hosts.iter().all(|host| host.facts.interface.as_ref() == Some(name));
    let Some(name) = first.interface.clone().filter(is_common) else { return Vec::new() };
    let mut variables = vec!["HYDRA_IFACE", "I_MPI_HYDRA_IFACE"];
    if first.has_other_interfaces && name != "lo" && !own.excludes_interfaces() {
        variables.extend([
            "OMPI_MCA_btl_tcp_if_include",
            "OMPI_MCA_oob_tcp_if_include",
            "PRTE_MCA_prte_if_include",
        ]);
    }
    variables.into_iter().map(|variable| (variable, name.clone())).collect()
}
