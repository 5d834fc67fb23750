//! Runs the simulation through its command line.

mod planted;
mod seeds;
