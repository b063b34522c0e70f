//! Runs fuzz targets from an ordinary test, without a fuzzer: first on the files in `fuzz/corpus/NAME`, then on
//! deterministic mutations of them.

use std::{env, fs, panic::catch_unwind};

/// Default number of generated inputs per target. `FUZZ_RUNS` overrides it.
const RUNS: usize = 20_000;
/// Maximum length of a generated input.
const MAX_LEN: usize = 4_096;

type Entry = (&'static str, fn(&[u8]));

/// Runs every target. With `FUZZ_SEEDS=1`, first writes the inputs from `seeds` to the target's corpus directory.
pub fn drive_all(entries: &[Entry], seeds: fn(&str) -> Vec<Vec<u8>>) {
    let runs = env::var("FUZZ_RUNS").ok().and_then(|runs| runs.parse().ok()).unwrap_or(RUNS);
    let mut failed = Vec::new();
    for (name, entry) in entries {
        let directory = crate::repository::file("fuzz/corpus").join(name);
        if env::var_os("FUZZ_SEEDS").is_some() {
            fs::create_dir_all(&directory).unwrap();
            for (number, seed) in seeds(name).iter().enumerate() {
                fs::write(directory.join(format!("seed-{number:02}")), seed).unwrap();
            }
        }
        let mut paths: Vec<_> = fs::read_dir(&directory)
            .unwrap_or_else(|error| panic!("{}: {error}; run with FUZZ_SEEDS=1 to create it", directory.display()))
            .map(|file| file.unwrap().path())
            .collect();
        paths.sort();
        let mut corpus: Vec<_> = paths.iter().map(|path| fs::read(path).unwrap()).collect();
        corpus.extend(seeds(name));
        assert!(!corpus.is_empty(), "{name} has no corpus");
        // Continue with the remaining targets if one fails.
        if catch_unwind(|| drive(name, *entry, &corpus, runs)).is_err() {
            failed.push(name);
        }
    }
    assert!(failed.is_empty(), "fuzz targets failed: {failed:?}; the failing inputs are printed above");
}

fn drive(name: &str, entry: fn(&[u8]), corpus: &[Vec<u8>], runs: usize) {
    for seed in corpus {
        run(name, entry, seed);
    }
    let mut rng = Rng(0x9e37_79b9_7f4a_7c15 ^ name.bytes().fold(0, |n, byte| n << 5 ^ u64::from(byte)));
    for _ in 0..runs {
        let mut input = rng.one_of(corpus).clone();
        for _ in 0..=rng.below(4) {
            mutate(&mut input, corpus, &mut rng);
        }
        input.truncate(MAX_LEN);
        run(name, entry, &input);
    }
}

fn run(name: &str, entry: fn(&[u8]), input: &[u8]) {
    /// Prints the failing input on panic.
    struct PanicReporter<'a>(&'a str, &'a [u8]);
    impl Drop for PanicReporter<'_> {
        fn drop(&mut self) {
            if std::thread::panicking() {
                eprintln!("{} fails with b\"{}\"", self.0, self.1.escape_ascii());
            }
        }
    }
    let reporter = PanicReporter(name, input);
    entry(input);
    drop(reporter);
}

/// Applies one small mutation of a kind that tends to expose decoder bugs.
fn mutate(input: &mut Vec<u8>, corpus: &[Vec<u8>], rng: &mut Rng) {
    const INTERESTING_BYTES: [u8; 16] = *b"\0\x01\x7f\x80\xfe\xff\r\n :;,%?#\t";
    let at = rng.below(input.len() + 1);
    let range = at..input.len().min(at + 1 + rng.below(16));
    match rng.below(8) {
        0 if at < input.len() => input[at] ^= 1 << rng.below(8),
        1 if at < input.len() => input[at] = INTERESTING_BYTES[rng.below(INTERESTING_BYTES.len())],
        2 => input.insert(at, INTERESTING_BYTES[rng.below(INTERESTING_BYTES.len())]),
        3 => drop(input.drain(range)),
        4 => {
            let copy = input[range].to_vec();
            input.splice(at..at, copy);
        }
        5 => input.truncate(at),
        6 => {
            let other = rng.one_of(corpus);
            let from = rng.below(other.len() + 1);
            input.splice(at.., other[from..].iter().copied());
        }
        _ => {
            let number = [0_u32, 1, 0xff, 0xffff, 0x1_0000, u32::MAX][rng.below(6)].to_be_bytes();
            let wide = rng.below(2) * 2;
            for (target, byte) in input.iter_mut().skip(at).zip(&number[wide..]) {
                *target = *byte;
            }
        }
    }
}

/// A xorshift64* generator, which gives the same sequence on every machine and needs no dependency.
struct Rng(u64);

impl Rng {
    fn below(&mut self, bound: usize) -> usize {
        self.0 ^= self.0 >> 12;
        self.0 ^= self.0 << 25;
        self.0 ^= self.0 >> 27;
        let number = self.0.wrapping_mul(0x2545_f491_4f6c_dd1d) >> 33;
        usize::try_from(number).unwrap_or_default() % bound.max(1)
    }

    fn one_of<'a>(&mut self, corpus: &'a [Vec<u8>]) -> &'a Vec<u8> {
        &corpus[self.below(corpus.len())]
    }
}
