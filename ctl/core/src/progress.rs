//! Shows a progress bar on stderr, if stderr is a terminal. Otherwise a command can log its progress as lines.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use indicatif::{ProgressBar, ProgressStyle};

use crate::output;

/// The time between two progress lines when stderr is not a terminal. A command that ends sooner prints no progress.
const LOG_INTERVAL: Duration = Duration::from_secs(10);

/// A progress bar, which may be hidden.
#[derive(Debug)]
pub struct Progress {
    bar: ProgressBar,
    read: Arc<AtomicU64>,
}

impl Progress {
    /// A hidden bar.
    pub fn none() -> Self {
        Self::from_bar(ProgressBar::hidden())
    }

    /// A spinner for work of unknown length.
    pub fn spinner() -> Self {
        let bar = ProgressBar::new_spinner();
        bar.set_style(style_from_template("{spinner} {msg} {per_sec} {elapsed}"));
        Self::from_bar(bar)
    }

    /// A bar for reading this many bytes.
    pub fn for_bytes(bytes: u64) -> Self {
        let bar = ProgressBar::new(bytes);
        bar.set_style(style_from_template(
            "{bar:30} {percent}% {msg}, {eta} to go",
        ));
        bar.set_message("0 rows");
        Self::from_bar(bar)
    }

    /// A bar for this many sequential operations.
    pub fn for_items(count: usize) -> Self {
        let count = u64::try_from(count).unwrap_or(u64::MAX);
        // A single operation ends too quickly for a bar.
        if count < 2 {
            return Self::none();
        }
        let bar = ProgressBar::new(count);
        bar.set_style(style_from_template("{bar:30} {pos} of {len}, {eta} to go"));
        Self::from_bar(bar)
    }

    fn from_bar(bar: ProgressBar) -> Self {
        Self {
            bar,
            read: Arc::default(),
        }
    }

    /// If the bar is hidden, prints the status every ten seconds until the bar ends, so that a log shows that the
    /// command is still working.
    pub fn log_without_terminal(&self) {
        if self.bar.is_hidden() {
            self.log_status(LOG_INTERVAL, output::note);
        }
    }

    /// Calls `print` with the status at every `interval`, until the bar ends. It runs in its own thread, because the
    /// command may compute for a long time without setting a status.
    fn log_status(&self, interval: Duration, print: impl Fn(&str) + Send + 'static) {
        let bar = self.bar.downgrade();
        std::thread::spawn(move || {
            loop {
                std::thread::sleep(interval);
                let Some(bar) = bar.upgrade().filter(|it| !it.is_finished()) else {
                    return;
                };
                let (seconds, status) = (bar.elapsed().as_secs(), bar.message());
                print(&format!("progress after {seconds} s: {status}"));
            }
        });
    }

    /// Returns the shared counter of bytes read. Any thread may add to it, and `set_status` moves the bar to its value.
    pub fn counter(&self) -> Arc<AtomicU64> {
        self.read.clone()
    }

    /// Sets the status text.
    pub fn set_status(&self, message: String) {
        self.bar.set_position(self.read.load(Ordering::Relaxed));
        self.bar.set_message(message);
    }

    /// Sets the number of completed operations.
    pub fn done(&self, count: usize) {
        self.bar
            .set_position(u64::try_from(count).unwrap_or(u64::MAX));
    }

    /// Prints a line without disturbing the bar.
    pub fn note(&self, text: &str) {
        self.bar.suspend(|| output::note(text));
    }

    /// Clears the bar.
    pub fn end(&self) {
        self.bar.finish_and_clear();
    }
}

fn style_from_template(template: &str) -> ProgressStyle {
    ProgressStyle::with_template(template).expect("the template is valid")
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::channel;

    use super::*;

    #[test]
    fn a_hidden_bar_logs_its_latest_status_until_it_ends() {
        let (progress, (to, lines)) = (Progress::none(), channel());
        let print = move |line: &str| to.send(line.to_owned()).unwrap();
        progress.log_status(Duration::from_millis(1), print);
        for status in ["reading the files", "501 rows"] {
            progress.set_status(status.to_owned());
            let line = lines.iter().take(5_000).find(|it| it.ends_with(status));
            assert!(line.unwrap().starts_with("progress after "));
        }
        progress.end();
        assert!(lines.iter().take(5_000).count() < 5_000, "the thread ends");
    }
}
