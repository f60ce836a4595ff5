//! The warning that says why a run has learnt nothing.

use super::{classes::ClassCounts, quality::percent};
use crate::{
    events::{Event, LayerGoodness, Note, Topic},
    spec::{Classifier, Spec},
};

/// A layer with a larger share of dead units passes on too little.
const MOSTLY_DEAD: f64 = 0.5;

/// Follows a run's events, to explain a last score that is no better than chance.
pub(crate) struct ChanceWatch {
    last_epoch: u64,
    lr: f32,
    classifier: Classifier,
    embeds_labels: bool,
    /// The figures of the last epoch, once they are known.
    layers: Option<Vec<LayerGoodness>>,
}

impl ChanceWatch {
    pub(crate) fn new(spec: &Spec) -> Self {
        Self {
            last_epoch: spec.epochs,
            lr: spec.network.lr,
            classifier: spec.classifier,
            embeds_labels: spec.network.embeds_labels(),
            layers: None,
        }
    }

    /// The warning, if `event` shows that one is due.
    pub(crate) fn warning(&mut self, event: &Event) -> Option<Note> {
        if let Event::Goodness(summary) = event
            && summary.epoch == self.last_epoch
        {
            self.layers = Some(summary.layers.clone());
        }
        let (_, counts) = ClassCounts::of_event(event)?;
        let layers = self.layers.take()?;
        if !counts.is_at_chance() {
            return None;
        }

        let lr = self.lr;
        let reason = match layers.iter().position(|layer| layer.dead_share > MOSTLY_DEAD) {
            Some(layer) => format!(
                "{} of the units of layer {layer} are dead, so try a tenth of --lr {lr}",
                percent(Some(layers[layer].dead_share))
            ),
            None if self.classifier == Classifier::Goodness => "its goodness does not tell the labels apart, so try more --epochs, or --classifier softmax".to_owned(),
            None if self.embeds_labels => format!(
                "most units are alive, so try more --epochs, a larger --label-strength, or another rate than --lr {lr}"
            ),
            None => format!(
                "most units are alive, so either the inputs say little about the label, or it needs more --epochs or another rate than --lr {lr}"
            ),
        };
        let text = format!("the model is no better than a constant answer; {reason}");
        Some(Note::about(Topic::Warning, text))
    }
}
