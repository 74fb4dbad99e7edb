//! Tables, colours and output formats, for the commands of all groups.

pub mod age;
pub mod count;
pub mod grid;
pub mod money;
pub mod output;
pub mod screen;
pub mod server_table;
