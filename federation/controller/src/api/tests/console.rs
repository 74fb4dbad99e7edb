//! The views of the console: filters, rights and previews.
