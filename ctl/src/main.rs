//! The `ipamctl` binary, which only calls the library's `run`.

#[tokio::main(flavor = "current_thread")]
async fn main() {
    let code = Box::pin(ctl::run()).await;
    // Exit explicitly: a thread may still be blocked on stdin.
    std::process::exit(code);
}
