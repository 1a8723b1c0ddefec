//! End-to-end tests against clusters of real `ipamd` processes.
//!
//! They form one test binary, because they spend most of their time waiting and can do so in parallel.

mod access;
mod api_guide;
mod apply;
mod archive;
mod backup;
mod backup_faults;
mod bad_start;
mod certificates;
mod clock_skew;
mod command_line;
mod damage;
mod damaged_state;
mod datum_suites;
mod dev;
mod digest;
mod exact_exports;
mod fairness;
mod gateways;
mod grace;
mod health;
mod identities;
mod import;
mod import_export;
mod ipamctl_help;
mod issuers;
mod kubeslice;
mod listings;
mod marks;
mod members;
mod memory;
mod operations;
mod outages;
mod plans;
mod released_data;
mod round_trip;
mod second_cluster;
mod slice_config;
mod stopping;
mod synced_before_answer;
mod upgrade;
mod vlans;
