//! The entry point of the `ipam-cni` binary.

fn main() -> std::process::ExitCode {
    cni::run()
}
