//! Runs `flashsale` commands and checks their output.

use std::os::unix::process::ExitStatusExt;
use std::process::{Child, Command, ExitStatus, Output, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;

use crate::wait::wait_until_some;

/// Time allowed for a command, long enough for a node replacement on a loaded machine.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Debug)]
pub struct CliOutput {
    /// The exit code, or 128 plus the signal that killed the process.
    pub status: i32,
    pub stdout: String,
    pub stderr: String,
}

impl From<Output> for CliOutput {
    fn from(output: Output) -> CliOutput {
        let text = |bytes| String::from_utf8(bytes).expect("valid UTF-8");
        CliOutput {
            status: exit_code(output.status),
            stdout: text(output.stdout),
            stderr: text(output.stderr),
        }
    }
}

impl CliOutput {
    #[track_caller]
    pub fn json(&self) -> Value {
        serde_json::from_str(&self.stdout).unwrap_or_else(|_| panic!("invalid JSON: {self:?}"))
    }

    #[track_caller]
    pub fn assert_success(&self) {
        assert_eq!(self.status, 0, "{self:?}");
    }

    /// Asserts the exit status, and that stderr contains `expected`.
    #[track_caller]
    pub fn assert_fails(&self, status: i32, expected: &str) {
        assert!(
            self.status == status && self.stderr.contains(expected),
            "expected {status}, `{expected}`: {self:?}"
        );
    }

    /// Asserts the exit status, and that the last line of stderr contains all of `expected`.
    #[track_caller]
    pub fn assert_last_stderr_line(&self, status: i32, expected: &[&str]) {
        assert_eq!(self.status, status, "{}", self.stderr);
        let last_line = self.stderr.lines().last().unwrap_or_default();
        for fragment in expected {
            assert!(last_line.contains(fragment), "`{fragment}` is not in the last line: {}", self.stderr);
        }
    }

    /// Asserts the exit status, and that the only output is one line on stderr with all of `expected`.
    #[track_caller]
    pub fn assert_one_line_error(&self, status: i32, expected: &[&str]) {
        self.assert_last_stderr_line(status, expected);
        assert_eq!((self.stdout.as_str(), self.stderr.lines().count()), ("", 1), "{self:?}");
    }
}

/// Returns the subcommands in the output of `-h`. The top level lists them under several headings.
pub fn subcommands_in(help: &str) -> Vec<&str> {
    let is_list = |section: &&str| {
        ["Commands:", "Try:", "Run:", "Sell:", "Operate:"].iter().any(|heading| section.starts_with(heading))
    };
    let lines = help.split("\n\n").filter(is_list).flat_map(str::lines);
    lines
        .filter_map(|line| line.strip_prefix("  ")?.split(' ').next())
        .filter(|name| !name.is_empty())
        .collect()
}

pub(crate) fn exit_code(status: ExitStatus) -> i32 {
    status.code().unwrap_or_else(|| 128 + status.signal().expect("a signal ended the process"))
}

/// A running command, which is killed on drop. Its output must fit in a pipe's buffer.
#[derive(Debug)]
pub struct RunningCommand(Option<Child>);

impl RunningCommand {
    pub fn spawn(command: &mut Command) -> RunningCommand {
        command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
        RunningCommand(Some(command.spawn().expect("command starts")))
    }

    pub fn signal(&self, signal: Signal) {
        let child = self.0.as_ref().expect("child is present until waited for");
        kill_process(Pid::from_child(child), signal).expect("the signal is sent");
    }

    pub async fn wait(mut self) -> CliOutput {
        let child = self.0.as_mut().expect("child is present until waited for");
        let poll = || std::future::ready(child.try_wait().expect("child status is readable"));
        wait_until_some("the command exits", COMMAND_TIMEOUT, poll).await;
        self.0.take().expect("child is present").wait_with_output().expect("output is readable").into()
    }
}

impl Drop for RunningCommand {
    fn drop(&mut self) {
        if let Some(child) = &mut self.0 {
            child.kill().expect("a child can be killed");
            child.wait().expect("killed child exits");
        }
    }
}
