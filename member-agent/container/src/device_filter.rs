//! Lets the processes of a cgroup open only listed devices, whatever device files they find.
//!
//! Version 1 of cgroups takes the list as text. Version 2 asks an eBPF program at each access.

use std::fs::{self, File};
use std::io;
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd, RawFd};
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::path::Path;

use nix::errno::Errno;
use nix::libc;

use crate::cdi::DeviceNode;
use crate::kernel_folders::DEVICES;

/// `/dev/ptmx`, and the terminals that it creates.
const TERMINALS: [Device; 2] = [
    Device { kind: Kind::Character, major: 5, minor: Some(2) },
    Device { kind: Kind::Character, major: 136, minor: None },
];

// These numbers are from the kernel's linux/bpf.h.
const BPF_PROG_LOAD: libc::c_int = 5;
const BPF_PROG_ATTACH: libc::c_int = 8;
const BPF_PROG_TYPE_CGROUP_DEVICE: u32 = 15;
const BPF_CGROUP_DEVICE: u32 = 6;
/// The filters of parent cgroups, such as systemd's, apply too.
const BPF_F_ALLOW_MULTI: u32 = 2;

// The operations of RFC 9669 that the program uses.
const LOAD_16_BITS: u8 = 0x69;
const LOAD_32_BITS: u8 = 0x61;
const JUMP_IF_UNEQUAL: u8 = 0x55;
const SET: u8 = 0xb7;
const EXIT: u8 = 0x95;

// The program's registers. The kernel fixes the first two.
const VERDICT: u8 = 0;
const REQUEST: u8 = 1;
const FIELD: u8 = 2;

pub(crate) struct DeviceFilter(Vec<Device>);

#[derive(Clone, Copy)]
struct Device {
    kind: Kind,
    major: u32,
    /// `None` matches all.
    minor: Option<u32>,
}

/// The values are those of the kernel's request.
#[derive(Clone, Copy)]
enum Kind {
    Block = 1,
    Character = 2,
}

#[repr(C)]
#[derive(Clone, Copy, Default)]
struct Instruction {
    operation: u8,
    /// The destination in the lower four bits, and the source in the upper ones.
    registers: u8,
    offset: i16,
    value: u32,
}

/// The first fields of `bpf_attr` for loading a program. The kernel takes the others for zero.
#[repr(C)]
struct Load {
    kind: u32,
    length: u32,
    instructions: *const Instruction,
    license: *const libc::c_char,
}

/// The same for attaching one.
#[repr(C)]
struct Attach {
    cgroup: RawFd,
    program: RawFd,
    kind: u32,
    flags: u32,
}

impl DeviceFilter {
    /// Allows the devices of every container, and these.
    pub(crate) fn allowing(added: &[DeviceNode]) -> io::Result<DeviceFilter> {
        let mut devices = Vec::from(TERMINALS);
        for path in DEVICES.iter().map(Path::new).chain(added.iter().map(DeviceNode::source)) {
            devices.extend(Device::at(path)?);
        }
        Ok(DeviceFilter(devices))
    }

    /// Applies it to a cgroup of version 1.
    pub(crate) fn write_rules(&self, cgroup: &Path) -> io::Result<()> {
        fs::write(cgroup.join("devices.deny"), "a")?;
        for device in &self.0 {
            match fs::write(cgroup.join("devices.allow"), device.rule()) {
                // The agent's own cgroup forbids this device. The others must still work.
                Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {}
                written => written?,
            }
        }
        Ok(())
    }

    /// Applies it to a cgroup of version 2, which keeps the program until it is removed.
    pub(crate) fn attach_program(&self, cgroup: &Path) -> io::Result<()> {
        let mut instructions: Vec<Instruction> = self.0.iter().flat_map(Device::instructions).collect();
        instructions.extend(finish(false));
        let program = load(&instructions)?;
        let cgroup = File::open(cgroup)?;
        let request = Attach {
            cgroup: cgroup.as_raw_fd(),
            program: program.as_raw_fd(),
            kind: BPF_CGROUP_DEVICE,
            flags: BPF_F_ALLOW_MULTI,
        };
        // SAFETY: the request has the given size, and outlives the call.
        let answer =
            unsafe { libc::syscall(libc::SYS_bpf, BPF_PROG_ATTACH, &request, size_of_val(&request)) };
        Ok(Errno::result(answer).map(drop)?)
    }
}

impl Device {
    /// Returns `None` for another kind of file. A CDI file may also list pipes.
    fn at(path: &Path) -> io::Result<Option<Device>> {
        let file = fs::metadata(path)?;
        let kind = match file.file_type() {
            kind if kind.is_char_device() => Kind::Character,
            kind if kind.is_block_device() => Kind::Block,
            _ => return Ok(None),
        };
        Ok(Some(Device { kind, major: libc::major(file.rdev()), minor: Some(libc::minor(file.rdev())) }))
    }

    fn rule(&self) -> String {
        let kind = match self.kind {
            Kind::Block => 'b',
            Kind::Character => 'c',
        };
        let minor = self.minor.map_or("*".to_owned(), |minor| minor.to_string());
        format!("{kind} {}:{minor} rw", self.major)
    }

    /// Returns instructions that allow this device. For any other, the program goes on behind them.
    fn instructions(&self) -> Vec<Instruction> {
        // The request is a `bpf_cgroup_dev_ctx`: kind and access in 16 bits each, then the two numbers.
        let mut fields = vec![(LOAD_16_BITS, 0, self.kind as u32), (LOAD_32_BITS, 4, self.major)];
        fields.extend(self.minor.map(|minor| (LOAD_32_BITS, 8, minor)));
        // The block grows from its end, so that each jump knows how far to skip.
        let mut block = Vec::from(finish(true));
        for (operation, offset, value) in fields {
            let read = Instruction { operation, registers: REQUEST << 4 | FIELD, offset, value: 0 };
            let skip = Instruction {
                operation: JUMP_IF_UNEQUAL,
                registers: FIELD,
                offset: block.len() as i16,
                value,
            };
            block.splice(..0, [read, skip]);
        }
        block
    }
}

fn finish(is_allowed: bool) -> [Instruction; 2] {
    [
        Instruction { operation: SET, registers: VERDICT, offset: 0, value: is_allowed.into() },
        Instruction { operation: EXIT, ..Instruction::default() },
    ]
}

fn load(instructions: &[Instruction]) -> io::Result<OwnedFd> {
    let request = Load {
        kind: BPF_PROG_TYPE_CGROUP_DEVICE,
        length: u32::try_from(instructions.len()).map_err(io::Error::other)?,
        instructions: instructions.as_ptr(),
        // Only a program that calls functions of the kernel must name one.
        license: c"".as_ptr(),
    };
    // SAFETY: the request has the given size. It and the memory that it points to outlive the call.
    let answer = unsafe { libc::syscall(libc::SYS_bpf, BPF_PROG_LOAD, &request, size_of_val(&request)) };
    let program = RawFd::try_from(Errno::result(answer)?).map_err(io::Error::other)?;
    // SAFETY: the kernel has just returned this descriptor, so nothing else owns it.
    Ok(unsafe { OwnedFd::from_raw_fd(program) })
}
