//! The files of this repository.

use std::{
    fs,
    path::{Path, PathBuf},
};

/// Returns the repository's top-level directory.
pub fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2).unwrap()
}

/// Returns the absolute form of a path that is relative to the top-level directory.
pub fn file(path: impl AsRef<Path>) -> PathBuf {
    root().join(path)
}

/// Reads a text file.
pub fn read(path: impl AsRef<Path>) -> String {
    let path = file(path);
    fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

/// Returns the sorted paths of all files with this extension below a directory, except hidden files and build output.
pub fn find(directory: impl AsRef<Path>, extension: &str) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in fs::read_dir(file(directory)).unwrap().map(Result::unwrap) {
        let (name, path) = (entry.file_name(), entry.path());
        if name == "target" || name.to_string_lossy().starts_with('.') {
            continue;
        }
        if entry.file_type().unwrap().is_dir() {
            found.extend(find(path, extension));
        } else if path.extension().is_some_and(|actual| actual == extension) {
            found.push(path);
        }
    }
    found.sort();
    found
}

/// Compares `text` with a golden file. After an intended change, set `ROOMPIN_WRITE_EXPECTED=1` to rewrite the file,
/// and review the diff like code.
#[track_caller]
pub fn assert_matches_golden_file(text: &str, file: &Path) {
    if std::env::var_os("ROOMPIN_WRITE_EXPECTED").is_some() {
        fs::write(file, text).unwrap();
    }
    let expected = fs::read_to_string(file).unwrap();
    // Compare line by line, so that a failure shows only the line that differs.
    for (line, expected) in text.lines().zip(expected.lines()) {
        assert_eq!(line, expected, "{}", file.display());
    }
    assert_eq!(text.len(), expected.len(), "{}", file.display());
}

/// Returns the paths of the file with this name in all releases that have it, oldest first. See `common/released`.
pub fn released(name: &str) -> Vec<PathBuf> {
    let releases = fs::read_dir(file("common/released")).unwrap();
    let mut paths: Vec<_> =
        releases.map(|entry| entry.unwrap().path().join(name)).filter(|path| path.exists()).collect();
    assert!(!paths.is_empty(), "no release has {name}");
    paths.sort_by_key(|path| read(path.with_file_name("written.txt")));
    paths
}

/// Returns the code blocks of the manual that follow `<!-- example: KIND -->`, each with the path of its page.
pub fn examples(kind: &str) -> Vec<(String, PathBuf)> {
    let mut found = Vec::new();
    for page in find("docs", "md") {
        for rest in read(&page).split(&format!("<!-- example: {kind} -->\n```yaml\n")).skip(1) {
            found.push((rest.split_once("```").unwrap().0.to_owned(), page.clone()));
        }
    }

    assert!(!found.is_empty(), "the manual has no example of the kind {kind}");
    found
}

/// Returns an example configuration with all commented-out fields enabled.
pub fn uncommented(example: &str) -> String {
    let uncomment = |line: &str| match line.strip_prefix('#') {
        Some(rest) if rest.starts_with("  ") || rest.starts_with(|c: char| c.is_alphabetic()) => rest.to_owned(),
        _ => line.to_owned(),
    };
    example.lines().map(|line| uncomment(line) + "\n").collect()
}
