//! Checks each protection of docs/reference/containers.md from inside a container. The tests need root.
#![cfg(debug_assertions)]

mod pod;
mod protections;
mod teams;

use muster_mutant::mutants;

use crate::protections::{calls, cgroups, files, rights};

const CAUGHT_BY: &[(&str, fn())] = &[
    ("unlisted_calls_are_allowed", calls::unlisted_calls_are_refused),
    ("newer_calls_have_no_fallback", calls::newer_calls_are_unknown),
    ("clone_creates_namespaces", calls::clone_creates_no_namespace),
    ("all_socket_families_are_allowed", calls::only_usual_socket_families_reach_the_kernel),
    ("all_personalities_are_allowed", calls::only_harmless_personalities_are_allowed),
    ("cgroups_do_not_limit_processes", cgroups::a_cgroup_limits_processes),
    ("cgroups_and_device_files_are_writable", cgroups::a_cgroup_limits_processes),
    ("users_have_no_process_limit", cgroups::processes_are_limited_without_a_cgroup),
    ("cgroups_allow_all_devices", cgroups::a_cgroup_refuses_other_devices),
    ("kernel_files_are_shown", files::revealing_kernel_files_are_empty),
    ("kernel_settings_are_writable", files::kernel_settings_are_read_only),
    ("kernel_folders_may_be_links", files::kernel_folders_must_not_be_links),
    ("volumes_cover_proc", files::no_volume_is_mounted_in_proc),
    ("mounts_keep_devices_and_setuid", files::shared_folders_have_no_devices_and_no_setuid),
    ("devices_of_images_work", files::devices_of_an_image_are_refused),
    ("working_folders_leave_the_root", files::the_working_folder_is_inside_the_root),
    ("descriptors_reach_the_program", files::no_descriptor_reaches_the_program),
    ("the_starter_is_writable", files::the_starters_executable_is_read_only),
    ("owners_change_behind_links", files::a_user_gets_only_the_pods_own_files),
    ("terminals_follow_links", files::a_link_does_not_move_the_terminal),
    ("capabilities_can_be_regained", rights::capabilities_are_bounded_and_not_inheritable),
    ("escalation_is_always_allowed", rights::escalation_can_be_forbidden),
    ("the_starter_is_open_to_the_pod", rights::starter_and_shim_are_closed_to_the_pod),
    ("the_agents_keyring_is_inherited", rights::the_session_keyring_is_new),
    ("containers_keep_the_agents_oom_score", rights::containers_are_killed_before_the_agent),
    ("the_highest_id_stays_root", rights::no_large_id_becomes_root),
    ("accounts_are_read_from_proc", rights::users_are_not_looked_up_in_proc),
    ("containers_stay_the_machines_root", teams::every_user_is_the_team_on_the_machine),
    ("layers_are_not_mapped", teams::the_team_owns_its_image_and_changes_no_layer),
    ("pods_choose_their_real_groups", teams::only_devices_bring_groups_of_the_machine),
    ("root_follows_the_paths_of_pods", teams::no_path_of_a_pod_enters_another_teams_folder),
    ("hooks_reach_shared_folders", teams::hooks_find_the_driver_and_no_shared_folder),
];

#[test]
fn each_mutant_is_caught() {
    if pod::is_available() {
        mutants::assert_each_is_caught(CAUGHT_BY);
    }
}

fn active_mutant() -> Option<String> {
    let mut names = CAUGHT_BY.iter().map(|(name, _)| *name);
    names.find(|name| mutants::is_on(mutants::hash(name))).map(str::to_owned)
}
