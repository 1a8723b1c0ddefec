//! A Kubernetes watch adds up to the list: an informer's cache equals a fresh list, whenever and from wherever it catches up.

mod cases;
mod histories;
mod informer;
mod server;
mod slices;
