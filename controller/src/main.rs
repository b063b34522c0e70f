//! Entry point of `roompin-controller`.

use std::process::ExitCode;

fn main() -> ExitCode {
    controller::start::main()
}
