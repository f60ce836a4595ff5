//! The program and the library, tested from outside. All of it is one binary, because linking is slow.

#![allow(clippy::unwrap_used, reason = "a test that cannot continue has failed")]

mod attacks;
mod support;

mod commands {
    mod after_training;
    mod answers;
    mod awake;
    mod before_training;
    mod believable_scores;
    mod changing_photos;
    mod cli;
    mod data_sets;
    mod divergence;
    mod dry_runs;
    mod embeddings;
    mod equal_runs;
    pub(crate) mod features;
    mod growing_data;
    mod guesses;
    mod kernels;
    mod machine;
    mod models;
    mod orientation;
    mod outputs;
    pub(crate) mod pages;
    mod pipes;
    mod private_samples;
    mod real_sizes;
    mod screens;
    mod stores;
    mod sweep_faults;
    pub(crate) mod sweeps;
    pub(crate) mod tasks;
    mod terminal;
    mod tuning;
    mod typed_tables;
    mod variants;
}

mod lan {
    mod all_day;
    mod classroom;
    mod discovery;
    mod doctor;
    mod invite;
    mod joining;
    mod many_jobs;
    mod meeting;
    mod next_day;
    mod overnight;
    mod room;
    mod sweeps;
    mod transfers;
    mod ways_in;
}

mod library {
    mod cancelling;
    pub(crate) mod examples;
    mod federated;
    pub(crate) mod jobs;
    mod predictor;
    mod simulated_faults;
}

mod nodes {
    mod access;
    pub(crate) mod adapters;
    mod encoders;
    pub(crate) mod ensemble;
    mod jpeg_photos;
    mod kills;
    mod late_fit;
    mod pausing;
    mod peers;
    mod same_bytes;
    mod seals;
    mod shared_features;
    mod shared_predict;
    mod strangers;
    pub(crate) mod tasks;
    pub(crate) mod texts;
}
