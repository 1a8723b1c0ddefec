//! Generates the man pages and shell completions of `ipamd` and `ipamctl` for `deploy/release`.
//!
//! It is a separate binary so that building `ipamd` or `ipamctl` does not compile the generators.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use clap::{Command, Parser};
use clap_complete::Shell;
use clap_mangen::Man;
use clap_mangen::roff::{Roff, roman};

/// Write man pages to DIRECTORY/man and shell completions to DIRECTORY/completions
#[derive(Debug, Parser)]
struct Arguments {
    /// The output directory; it is created if it is missing
    directory: PathBuf,
}

fn main() -> Result<()> {
    let Arguments { directory } = Arguments::parse();
    let (man, completions) = (directory.join("man"), directory.join("completions"));
    for path in [&man, &completions] {
        fs::create_dir_all(path).with_context(|| format!("cannot create {}", path.display()))?;
    }
    for command in [node::command_line::definition(), ctl::definition()] {
        let name = command.get_name().to_owned();
        for shell in [Shell::Bash, Shell::Fish, Shell::Zsh] {
            clap_complete::generate_to(shell, &mut command.clone(), &name, &completions)?;
        }
        let mut command = command.disable_help_subcommand(true);
        command.build();
        write_man_pages(&command, &man)?;
    }
    Ok(())
}

/// Writes one page for the command and one for each subcommand, such as `ipamctl-pool-create.1`.
fn write_man_pages(command: &Command, directory: &Path) -> Result<()> {
    // Set the page's footer to ipamd and its version. The default footer names the subcommand and has no version.
    let page = Man::new(command.clone()).source(concat!("ipamd ", env!("CARGO_PKG_VERSION")));
    let mut text = Vec::new();
    page.render(&mut text)?;
    let mut text = String::from_utf8(text)?;
    // Add the EXAMPLES section by hand, because clap_mangen leaves out `before_help`, which has the examples. The first
    // line of that text is a heading, and is skipped.
    if let Some(examples) = command.get_before_help() {
        let mut section = Roff::new();
        section.control("SH", ["EXAMPLES"]).control("nf", []);
        for line in examples.to_string().lines().skip(1) {
            section.text([roman(line.trim())]);
        }
        let before = text.find(".SH OPTIONS").context("a page without options")?;
        text.insert_str(before, &section.control("fi", []).render());
    }
    fs::write(directory.join(page.get_filename()), text)?;
    let mut visible = command.get_subcommands().filter(|one| !one.is_hide_set());
    visible.try_for_each(|subcommand| write_man_pages(subcommand, directory))
}
