//! Replays every input in `chaos/fuzz/corpus` through its fuzz target (see `docs/internals/fuzzing.md`).

use std::fs;
use std::panic::catch_unwind;
use std::path::Path;

use anyhow::{Context, Result, bail, ensure};
use chaos::fuzz::FUZZ_TARGETS;
use cluster_tests::requirements::print_uncaptured;

#[test]
fn no_fuzz_corpus_input_causes_a_panic() -> Result<()> {
    let corpus = Path::new(env!("CARGO_MANIFEST_DIR")).join("fuzz/corpus");
    for target in FUZZ_TARGETS {
        let folder = corpus.join(target.name);
        let inputs = fs::read_dir(&folder).with_context(|| format!("{}", folder.display()))?;
        let (mut read, mut accepted) = (0, 0);
        for input in inputs {
            let path = input?.path();
            let bytes = fs::read(&path)?;
            let Ok(is_accepted) = catch_unwind(|| (target.read)(&bytes)) else {
                bail!("{} causes a panic", path.display());
            };
            read += 1;
            accepted += usize::from(is_accepted);
        }
        // If every input is rejected, the code behind the parser is not tested.
        ensure!(
            accepted > 0,
            "none of the {read} inputs of {} was accepted",
            target.name
        );
        print_uncaptured(&format!(
            "{}: {read} inputs, {accepted} accepted",
            target.name
        ));
    }
    Ok(())
}
