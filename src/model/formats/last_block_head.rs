//! The head for `AutoModelForImageClassification`, which reads only the last block, where the model's reads several.
//!
//! The head is fitted at export, because fitting it in the run would change the model's bytes.

use ndarray::Array2;

use crate::{
    data::{Data, counted},
    env::Env,
    ff::{DistillationSet, Network, NetworkSpec, Tensor, augment, epoch_order},
    spec::Spec,
    system::activity::Working,
};

/// The photos that an export runs through the network, to fit the head and to test it.
const MAX_FITTED: usize = 2000;
const MAX_TESTED: usize = 200;
/// Few photos are fitted in several augmented views.
const MAX_VIEWS: usize = 8;
const BATCH: usize = 32;

const DIFFERENCE: &str = "`pipeline()` and `AutoModelForImageClassification` read only the last block, so their answers can differ from those of `predict`";
const EXACT_WAY: &str = "for the same answers, load classifier.safetensors as examples/load_in_transformers.py does, or export an .onnx file";

pub(super) struct LastBlockHead {
    pub(super) tensors: Option<[Tensor; 2]>,
    /// What is known of its agreement with the model.
    finding: String,
}

impl LastBlockHead {
    /// The head is fitted to the model's answers if the cache has the run's photos. Otherwise it is the last layer's own head,
    /// if that has the `width` that `transformers` expects.
    pub(super) fn of(env: &Env, spec: &Spec, network: &Network, width: usize) -> Option<Self> {
        let own = network.last_layer_classifier()?;
        let photos = cached_photos(env, spec).filter(|photos| {
            photos.shape().train > 0
                && photos.shape().values() == spec.network.layers.map(0).values()
        });
        if let Some(photos) = photos
            && let Some(fitted) = Self::fitted(env, network, &own, &photos, width)
        {
            return Some(fitted);
        }

        Some(Self {
            tensors: has_width(&own, width).then_some(own),
            finding: "their head was not fitted to the model, which needs a machine that has the run's photos in its cache".to_owned(),
        })
    }

    /// Fits the head to the model's answers; `None` if the photos cannot be read.
    fn fitted(
        env: &Env,
        network: &Network,
        own: &[Tensor; 2],
        photos: &Data,
        width: usize,
    ) -> Option<Self> {
        let _working = Working::new();
        let pool = env.pool();
        let shape = photos.shape();
        let learnt = drawn(shape.train, MAX_FITTED);
        let training = DistillationSet::new(
            network,
            width,
            &mut training_batches(network.spec(), photos, &learnt),
            &pool,
        );

        let tested = drawn(shape.test, MAX_TESTED);
        let mut test_batches = tested.chunks(BATCH).map(|samples| photos.test_batch(samples, 1));
        let test = DistillationSet::new(network, width, &mut test_batches, &pool);
        photos.check().ok()?;
        let mut tensors = training.refit(own.clone());
        // The layer's own head has then learnt from more photos.
        if shape.train as usize > MAX_FITTED
            && has_width(own, width)
            && test.agreements(own) > test.agreements(&tensors)
        {
            tensors.clone_from(own);
        }

        let finding = match tested.len() {
            0 => "the run has no test photos to compare them on".to_owned(),
            tested => format!(
                "they agree on {} of {}",
                test.agreements(&tensors),
                counted(tested, "test photo")
            ),
        };
        Some(Self { tensors: Some(tensors), finding })
    }

    /// Where the export differs from `predict`.
    pub(super) fn caveat(&self) -> String {
        let difference = if self.tensors.is_some() {
            DIFFERENCE
        } else {
            "`pipeline()` and `AutoModelForImageClassification` would answer at random"
        };
        format!("{difference}; {}; {EXACT_WAY}", self.finding)
    }
}

#[cfg(feature = "net")]
fn cached_photos(env: &Env, spec: &Spec) -> Option<Data> {
    crate::cache::Cache::of(env).ok()?.open(&spec.data)
}

/// A build without the network caches no data sets.
#[cfg(not(feature = "net"))]
fn cached_photos(_: &Env, _: &Spec) -> Option<Data> {
    None
}

fn has_width([weight, _]: &[Tensor; 2], width: usize) -> bool {
    weight.shape[1] == width
}

fn drawn(count: u32, most: usize) -> Vec<u32> {
    epoch_order(0, 0, count).into_iter().take(most).collect()
}

/// The photos as they are, and then as the run augments them.
fn training_batches(
    spec: &NetworkSpec,
    photos: &Data,
    samples: &[u32],
) -> impl Iterator<Item = Array2<f32>> {
    let views = (MAX_FITTED / samples.len()).min(MAX_VIEWS) as u64;
    (0..views).flat_map(move |view| {
        samples.chunks(BATCH).map(move |batch| {
            let mut pixels = photos.train_batch(batch, 1, Array2::default((0, 0)));
            if view > 0 {
                augment(spec, view, batch, spec.layers.map(0), &mut pixels);
            }
            pixels
        })
    })
}
