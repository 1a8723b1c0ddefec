//! The `ipamctl` binary, which only calls the library's `run`.

fn main() {
    std::process::exit(ctl::run());
}
