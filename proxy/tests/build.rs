//! Tells the tests where `roompin-proxy` is. Cargo does that only for the tests in the program's own package.

use std::{env, path::PathBuf};

fn main() {
    // The directory is `target/PROFILE/build/PACKAGE/HASH/out`.
    let out = PathBuf::from(env::var_os("OUT_DIR").expect("Cargo sets OUT_DIR"));
    let programs = out.ancestors().nth(4).expect("OUT_DIR is inside the directory of the profile");

    println!("cargo::rustc-env=CARGO_BIN_EXE_roompin-proxy={}", programs.join("roompin-proxy").display());
    println!("cargo::rerun-if-changed=build.rs");
}
