//! The order of a stop. A table is written as `PID<PARENT COMMAND` for each process, separated by commas. A command
//! that ends with `!` handles SIGTERM, and one that begins with `|` reads a pipe.

use super::order::{Process, StopOrder};
use super::roles::{Input, of_all};

const HALFWAY_MS: u64 = 15_000;

fn table(text: &str) -> Vec<Process> {
    let rows: Vec<(&str, &str)> = text.split(", ").map(|row| row.split_once(' ').unwrap()).collect();
    let mut described = Vec::new();
    for (_, command) in &rows {
        let input = if command.starts_with('|') { Input::FedPipe } else { Input::File };
        described.push((command.trim_matches(['|', '!']).split(' ').collect(), input));
    }
    let processes = rows.iter().zip(of_all(&described)).map(|((ids, command), role)| {
        let (pid, parent) = ids.split_once('<').unwrap();
        Process {
            pid: pid.parse().unwrap(),
            parent: parent.parse().unwrap(),
            start_ticks: 0,
            role,
            handles_sigterm: command.ends_with('!'),
        }
    });
    processes.collect()
}

/// Each row has a time, the table at that time, and the processes that get the signal.
#[track_caller]
fn check(rows: &[(u64, &str, &[i32])]) {
    let mut order = StopOrder::new(1, HALFWAY_MS);
    for (now_ms, text, due) in rows {
        assert_eq!(order.step(&table(text), *now_ms), *due, "{text}");
    }
}

#[test]
fn the_signal_passes_shells_and_spares_workers() {
    check(&[
        (0, "2<1 /bin/bash job.sh, 3<2 -sh, 4<3 python train.py!, 5<4 python train.py", &[2, 3, 4]),
        (100, "4<1 python train.py!, 5<4 python train.py", &[]),
        (HALFWAY_MS, "4<1 python train.py!, 5<4 python train.py", &[5]),
        (HALFWAY_MS + 100, "4<1 python train.py!, 6<4 cp", &[]),
    ]);
}

#[test]
fn under_a_gangs_launcher_the_ranks_get_the_signal_and_mpi_does_not() {
    let first = "2<1 /m/loader --library-path /m /m/muster launcher run 1!, 3<2 mpirun.openmpi!, 4<3 python train.py!";
    let worker = "2<1 /m/muster launcher run 1!, 3<2 bash -c!, 4<3 orted!, 5<4 python train.py!";
    check(&[(0, first, &[2, 4]), (HALFWAY_MS, first, &[])]);
    check(&[(0, worker, &[2, 3, 5]), (HALFWAY_MS, worker, &[])]);
    check(&[(0, "2<1 /m/muster launcher run 1!, 3<2 mpirun!, 4<3 srun!", &[2, 3])]);
    check(&[(0, "2<1 mpirun!, 3<2 python train.py!", &[2])]);
}

#[test]
fn orphans_get_the_signal_when_their_parent_ends() {
    check(&[
        (0, "2<1 make train, 3<2 sh, 4<3 python train.py!", &[2]),
        (100, "3<1 sh, 4<3 python train.py!", &[3, 4]),
    ]);
}

#[test]
fn each_rank_gets_one_signal_and_the_whole_grace_period() {
    let torchrun = "2<1 python /bin/torchrun!, 3<2 python train.py!, 4<3 python train.py";
    check(&[(0, torchrun, &[2]), (HALFWAY_MS, torchrun, &[4])]);
    let accelerate = "2<1 python /bin/accelerate launch!, 3<2 python train.py!";
    check(&[(0, accelerate, &[3]), (HALFWAY_MS, accelerate, &[])]);
    let deepspeed = "2<1 python /bin/deepspeed, 3<2 python -u -m deepspeed.launcher.launch!, 4<3 python t.py!, 5<3 python t.py!";
    check(&[(0, deepspeed, &[4, 5])]);
}

#[test]
fn srun_is_spared_for_half_the_grace_period() {
    check(&[
        (0, "2<1 bash, 3<2 srun t!", &[2]),
        (100, "3<1 srun t!", &[]),
        (HALFWAY_MS, "3<1 srun t!", &[3]),
    ]);
}

#[test]
fn launchers_are_known_behind_uv() {
    let accelerate = "2<1 uv run!, 3<2 python -m accelerate.commands.launch!, 4<3 python t.py!";
    check(&[(0, accelerate, &[4]), (HALFWAY_MS, accelerate, &[])]);
    let torchrun = "2<1 uv run!, 3<2 python /bin/torchrun!, 4<3 python t.py!";
    check(&[(0, torchrun, &[2]), (HALFWAY_MS, torchrun, &[])]);
}

#[test]
fn a_trap_that_outlasts_half_the_grace_period_is_killed() {
    let mut order = StopOrder::new(1, HALFWAY_MS);
    order.step(&table("2<1 sh!, 3<2 sleep"), 0);
    assert!(!order.has_killed());
    order.step(&table("2<1 sh!, 4<2 cp state out"), HALFWAY_MS);
    assert!(order.has_killed());
}

#[test]
fn a_trap_runs_its_commands_undisturbed() {
    check(&[(0, "2<1 sh!, 3<2 sleep", &[2, 3]), (100, "2<1 sh!, 4<2 cp state out", &[])]);
}

#[test]
fn the_reader_of_a_log_outlives_the_program() {
    check(&[(0, "2<1 bash, 3<2 python train.py!, 4<2 |bash", &[2, 3]), (100, "4<1 bash", &[4])]);
    check(&[
        (0, "2<1 bash, 3<2 python train.py!, 4<2 |tee log, 5<2 cat rows", &[2, 3, 5]),
        (100, "3<1 python train.py!, 4<1 |tee log", &[]),
        (HALFWAY_MS, "3<1 python train.py!, 4<1 |tee log", &[]),
    ]);
}

#[test]
fn the_command_of_an_exec_is_stopped_too() {
    check(&[(0, "2<1 sh, 3<0 bash!, 4<3 python train.py!", &[2, 3, 4])]);
}

#[test]
fn a_program_without_a_handler_is_killed() {
    for (text, is_killed) in [
        ("2<1 python train.py", true),
        ("2<1 python train.py!, 3<2 python train.py", false),
        ("2<1 bash, 3<2 python train.py!, 4<2 |tee, 5<2 nvidia-smi -l", false),
        ("2<1 bash!, 3<2 python train.py, 4<3 wandb-core!", true),
        ("2<1 sh, 3<2 sleep 1", true),
        ("2<1 bash, 3<2 sh!, 4<3 sleep 1", false),
        ("2<1 python3 /bin/torchrun!, 3<2 python3 -u train.py", true),
        ("2<1 python3 -u -m torch.distributed.run!, 3<2 python3 -u train.py!", false),
        ("2<1 bash, 3<2 bash, 4<3 sleep 5, 5<2 python train.py!", false),
        ("2<1 bash, 3<2 python evaluate.py, 4<2 python train.py!", true),
        ("2<1 bash, 3<2 yes, 4<2 |bash train.sh, 5<4 python train.py", true),
        ("2<1 time, 3<2 python train.py!", false),
        ("2<1 python train.py!, 3<0 vim", false),
    ] {
        let mut order = StopOrder::new(1, HALFWAY_MS);
        order.step(&table(text), 0);
        assert_eq!(order.has_killed(), is_killed, "{text}");
    }
}

#[cfg(debug_assertions)]
#[test]
fn mutants_of_the_order_are_caught() {
    muster_model::mutants::assert_each_is_caught(&[
        ("signals_stop_at_shells", the_signal_passes_shells_and_spares_workers),
        ("mpi_gets_the_signal", under_a_gangs_launcher_the_ranks_get_the_signal_and_mpi_does_not),
        ("workers_are_signalled_at_once", the_signal_passes_shells_and_spares_workers),
    ]);
}
