//! A directory that receives mail instead of a server, for trying a sale.

use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use std::{fs, io};

use super::Mail;

/// Older mails are deleted.
const MAILS_MAX: usize = 500;

#[derive(Clone, Debug)]
pub struct Outbox(pub PathBuf);

impl Outbox {
    /// Writes a mail's HTML, and its text after `To` and `Subject` lines. Blocks briefly.
    pub fn write(&self, mail: &Mail, now_ms: u64) -> io::Result<()> {
        static COUNT: AtomicU64 = AtomicU64::new(0);
        fs::create_dir_all(&self.0)?;
        let path =
            self.0.join(format!("{now_ms}-{}-{}", std::process::id(), COUNT.fetch_add(1, Ordering::Relaxed)));
        fs::write(path.with_extension("html"), &mail.html)?;
        fs::write(&path, format!("To: {}\nSubject: {}\n\n{}", mail.to, mail.subject, mail.text))?;
        fs::rename(&path, path.with_extension("txt"))?;
        for old in self.list()?.iter().rev().skip(MAILS_MAX) {
            // Another node may have deleted them.
            let _ = (fs::remove_file(old), fs::remove_file(old.with_extension("html")));
        }
        Ok(())
    }

    /// Returns the text file of each mail, oldest first.
    pub fn list(&self) -> io::Result<Vec<PathBuf>> {
        let is_mail = |name: &str| {
            let numbers = name
                .strip_suffix(".txt")
                .map(|stem| stem.split('-').map(str::parse::<u64>).collect::<Vec<_>>());
            matches!(numbers.as_deref(), Some([Ok(1_000_000_000_000..), Ok(_), Ok(_)]))
        };
        let entries =
            fs::read_dir(&self.0)?.flatten().filter(|entry| entry.file_name().to_str().is_some_and(is_mail));
        let mut paths: Vec<_> = entries.map(|entry| entry.path()).collect();
        paths.sort();
        Ok(paths)
    }
}
