//! Data and interfaces of earlier releases keep working.

mod command_line;
mod http;
mod stored_data;
