//! The console's files, codes and cookies.
