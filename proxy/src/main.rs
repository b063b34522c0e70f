//! Entry point of the `roompin-proxy` binary.

use std::process::ExitCode;

/// mimalloc is compact and fast for per-request allocations, and returns memory to the OS after a load spike.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    // Use 4 KiB pages instead of 2 MiB ones, because tunnels are many small, short-lived allocations. The proxy also
    // works if this call fails.
    #[cfg(target_os = "linux")]
    let _ = rustix::thread::disable_transparent_huge_pages(true);

    proxy::cli::main()
}
