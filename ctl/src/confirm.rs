//! Prompts for confirmation before a destructive command.

use std::io::{self, BufRead, IsTerminal, Write};

use ctl_core::failure::CliError;

/// Succeeds only if the user types `word`, which names what is destroyed, or if `yes` is set.
pub(crate) async fn confirm(what: &str, word: &str, yes: bool) -> Result<(), CliError> {
    if yes {
        return Ok(());
    }
    if !io::stdin().is_terminal() {
        let reason = format!("{what}: confirm it with --yes, since stdin is not a terminal");
        return Err(CliError::Usage(reason));
    }
    let line = ask(format!("{what}. Type {word} to continue: ")).await?;
    if line.trim() == word {
        Ok(())
    } else {
        Err(CliError::Aborted)
    }
}

/// Prints `prompt` on stderr, and reads one line from stdin.
pub(crate) async fn ask(prompt: String) -> Result<String, CliError> {
    let answer = tokio::task::spawn_blocking(move || {
        read_answer(&prompt, &mut io::stderr(), &mut io::stdin().lock())
    })
    .await;
    answer
        .unwrap_or_else(|error| Err(io::Error::other(error)))
        .map_err(|source| CliError::Local {
            what: "cannot read the confirmation".to_owned(),
            source,
        })
}

fn read_answer(prompt: &str, to: &mut impl Write, from: &mut impl BufRead) -> io::Result<String> {
    write!(to, "{prompt}")?;
    to.flush()?;
    let mut line = String::new();
    from.read_line(&mut line)?;
    Ok(line)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn confirmation_prints_prompt_and_reads_one_line() {
        let mut shown = Vec::new();
        let line = read_answer("Type p: ", &mut shown, &mut "p\nrest".as_bytes()).unwrap();
        assert_eq!(
            (shown.as_slice(), line.as_str()),
            (b"Type p: ".as_slice(), "p\n")
        );
        assert_eq!(
            read_answer("", &mut Vec::new(), &mut "".as_bytes()).unwrap(),
            ""
        );
    }
}
