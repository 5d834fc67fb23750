//! The last hour of a gate's figures, as this node read them.

use std::collections::VecDeque;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use api_model::{GateSampleJson, time_text};
use engine::types::gate::GateView;
use tokio::time::Instant;

use crate::http::time;

const INTERVAL: Duration = Duration::from_secs(5);
const SAMPLES_MAX: usize = 720;

#[derive(Default)]
pub(super) struct History(Mutex<VecDeque<(Instant, GateSampleJson)>>);

impl History {
    pub(super) fn record(&self, gate: &GateView) {
        let mut samples = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if samples.back().is_some_and(|(taken_at, _)| taken_at.elapsed() < INTERVAL) {
            return;
        }

        if samples.len() == SAMPLES_MAX {
            samples.pop_front();
        }
        let sample = GateSampleJson {
            time: time_text(time::now()),
            arrived_total: gate.extension.arrived_total,
            entered_total: gate.entered_total(),
            waiting: gate.queue.waiting_count,
            absent: gate.extension.absent_count,
            active: gate.queue.active_count,
        };
        samples.push_back((Instant::now(), sample));
        debug_assert!(samples.len() <= SAMPLES_MAX, "a full history drops a sample for each new one");
    }

    pub(super) fn samples(&self) -> Vec<GateSampleJson> {
        let samples = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        samples.iter().map(|(_, sample)| sample.clone()).collect()
    }
}
