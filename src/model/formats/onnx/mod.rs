//! A model as an ONNX file that maps raw samples to answers.
//!
//! Rule: the graph mirrors inference in `ffp2p-ff`, and matches `ffp2p predict` up to rounding.

mod backbone;
mod graph;
mod layers;
mod proto;
mod rows;

use std::{collections::BTreeMap, io};

use crate::{
    backbone::Extractor,
    data::{Column, Domain},
    ff::{
        Attribute, Goodness, LabelEmbedding, Network, NetworkSpec, Norm, NumberScale,
        OnnxGraph as _, OnnxValue, Tensor, TextNetwork,
    },
    spec::{Classifier, Spec},
};
use graph::{Graph, Number};
use layers::Tensors;
use rows::{Row, or_else};

/// Standardised bytes: the value of the mean, and the steps per standard deviation.
const MEAN: f32 = 128.0;
const STEPS: f32 = 32.0;

#[derive(Clone, Copy)]
pub(crate) struct OnnxModel<'a> {
    pub(crate) spec: &'a Spec,
    pub(crate) network: &'a Network,
}

/// An ensemble has a `quick` member, with its percentage of the mean. The `extractor` is then that member's.
pub(crate) fn to_onnx(
    model: OnnxModel<'_>,
    quick: Option<(OnnxModel<'_>, u8)>,
    extractor: Option<&Extractor>,
    metadata: &BTreeMap<String, String>,
) -> io::Result<Vec<u8>> {
    let mut graph = Graph::default();
    let photo = model.spec.form.frame().map(|_| backbone::photo(&mut graph));
    let domain = Domain::new(&model.spec.form.table, &model.spec.hints());
    let row = Row::new(&mut graph, &domain);
    let target = model.spec.target();
    let mut scores = calibrated_logits(&mut graph, model, photo.as_ref(), &row, extractor)?;
    let mut outputs = target.write_outputs(&mut graph, &scores);
    if let Some((quick, percent)) = quick {
        let share = f32::from(percent) / 100.0;
        let of_quick = calibrated_logits(&mut graph, quick, photo.as_ref(), &row, extractor)?;
        let of_quick = quick.spec.target().write_outputs(&mut graph, &of_quick);
        let of_quick = graph.scalar_op("Mul", &of_quick, share);
        let of_tuned = graph.scalar_op("Mul", &outputs, 1.0 - share);
        outputs = graph.op("Add", &[&of_tuned, &of_quick]);
        scores = outputs.clone();
    }
    match target.as_number() {
        Some(scale) => name_number_outputs(&mut graph, scale, &outputs, &row),
        None => name_outputs(&mut graph, &model.spec.network, &scores, &outputs),
    }
    Ok(graph.finish(metadata))
}

fn calibrated_logits(
    graph: &mut Graph,
    OnnxModel { spec, network }: OnnxModel<'_>,
    photo: Option<&OnnxValue>,
    row: &Row<'_>,
    extractor: Option<&Extractor>,
) -> io::Result<OnnxValue> {
    let bytes = input(graph, spec, photo, row, extractor);
    let scores = if spec.network.layers.has_stages() {
        network
            .write_stages(graph, &bytes)
            .ok_or_else(|| io::Error::other("its weights are not all finite; train it again"))?
    } else {
        by_layers(graph, spec, &network.tensors(), &bytes)
    };
    Ok(match spec.form.divisor() {
        Some(divisor) => graph.scalar_op("Mul", &scores, 1.0 / divisor),
        None => scores,
    })
}

fn by_layers(graph: &mut Graph, spec: &Spec, owned: &[Tensor], bytes: &OnnxValue) -> OnnxValue {
    let network = &spec.network;
    let max = graph.number(255.0);
    let pixels = graph.op("Div", &[bytes, &max]);
    let tensors = Tensors::new(network, owned);
    match (network.norm, spec.classifier) {
        (Norm::Batch, _) => by_views(graph, spec, &tensors, &pixels),
        (Norm::Rms, _) if !network.embeds_labels() => {
            let rows = unlabelled(graph, network, &pixels);
            tensors.by_heads(graph, rows)
        }
        (Norm::Rms, Classifier::Softmax) => {
            let neutral = vec![network.label_strength / network.classes as f32; network.classes];
            let labelled = with_labels(graph, network, &pixels, &[neutral]);
            tensors.by_heads(graph, labelled)
        }
        (Norm::Rms, Classifier::Goodness) => {
            let mut labels = vec![vec![0.0; network.classes]; network.classes];
            for (label, row) in labels.iter_mut().enumerate() {
                row[label] = network.label_strength;
            }
            let labelled = with_labels(graph, network, &pixels, &labels);
            let goodness = tensors.goodness(graph, labelled);
            graph.reshape(&goodness, &[-1, network.classes as i64])
        }
    }
}

/// The input as whole numbers from 0 to 255. `image` takes bytes; `row` takes raw numbers, with categories
/// one-hot.
fn input(
    graph: &mut Graph,
    spec: &Spec,
    photo: Option<&OnnxValue>,
    row: &Row<'_>,
    extractor: Option<&Extractor>,
) -> OnnxValue {
    let form = &spec.form;
    if let Some((frame, photo)) = form.frame().zip(photo) {
        let pixels = backbone::square(graph, photo, frame);
        match form.backbone().zip(extractor) {
            Some((id, Extractor::Photos(network))) => {
                backbone::features(graph, id, network.frozen(), &pixels)
            }
            _ => pixels,
        }
    } else if form.table.is_empty() {
        let image = graph.input("image", Number::U8, &[form.channels, form.height, form.width]);
        graph.cast(&image, Number::F32)
    } else {
        let others = row.numbers(graph, &form.table);
        let row = match extractor {
            Some(Extractor::Texts(encoder)) => {
                row_with_texts(graph, &form.table, others, encoder.network())
            }
            _ => others.unwrap_or_default(),
        };
        let means: Vec<f64> = form.table.iter().map(|column| column.mean).collect();
        let deviations: Vec<f64> = form.table.iter().map(|column| column.deviation).collect();
        let means = graph.doubles(&means);
        let deviations = graph.doubles(&deviations);
        let [steps, centre, min, max] = [f64::from(STEPS), f64::from(MEAN) + 0.5, 0.0, 255.0]
            .map(|number| graph.doubles(&[number]));

        let row = or_else(graph, &row, &means);
        let offset = graph.op("Sub", &[&row, &means]);
        let offset = graph.op("Div", &[&offset, &deviations]);
        let offset = graph.op("Mul", &[&offset, &steps]);
        let byte = graph.op("Add", &[&offset, &centre]);
        let byte = graph.op("Floor", &[&byte]);
        let byte = graph.op("Max", &[&byte, &min]);
        let byte = graph.op("Min", &[&byte, &max]);
        graph.cast(&byte, Number::F32)
    }
}

/// The input `row`, followed by the features of `input_ids` and `attention_mask`, which have the texts of each row in turn.
fn row_with_texts(
    graph: &mut Graph,
    inputs: &[Column],
    row: Option<OnnxValue>,
    encoder: &TextNetwork,
) -> OnnxValue {
    let others = Column::before_texts(inputs);
    let [ids, mask] = ["input_ids", "attention_mask"].map(|name| graph.token_input(name));
    let features = encoder.write_onnx(graph, &ids, &mask);
    let features = graph.scalar_op("Mul", &features, i16::MAX.into());
    let features = graph.op("Round", &[&features]);
    let features = graph.reshape_samples(&features, &[inputs.len() - others.len()]);
    let features = graph.cast(&features, Number::F64);
    let Some(row) = row else { return features };
    graph.op_with("Concat", &[&row, &features], [("axis", Attribute::Int(1))])
}

/// Flattens the samples, and applies contrast normalisation or standardisation.
fn prepared(graph: &mut Graph, network: &NetworkSpec, pixels: &OnnxValue) -> OnnxValue {
    let mut rows = graph.flatten(pixels);
    if network.contrast_normalization {
        let mean = graph.op_with("ReduceMean", &[&rows], [("axes", Attribute::Ints(vec![1]))]);
        let centred = graph.op("Sub", &[&rows, &mean]);
        rows = scaled(graph, &centred);
    }
    if network.standardized {
        let [max, mean, steps] = [255.0, MEAN, STEPS].map(|number| graph.number(number));
        let bytes = graph.op("Mul", &[&rows, &max]);
        let offset = graph.op("Sub", &[&bytes, &mean]);
        rows = graph.op("Div", &[&offset, &steps]);
    }
    rows
}

/// As [`prepared`], then scaled to mean square 1 unless the samples are standardised.
fn unlabelled(graph: &mut Graph, network: &NetworkSpec, pixels: &OnnxValue) -> OnnxValue {
    let rows = prepared(graph, network, pixels);
    if network.standardized { rows } else { scaled(graph, &rows) }
}

/// Scales each row to mean square 1.
fn scaled(graph: &mut Graph, rows: &OnnxValue) -> OnnxValue {
    Goodness::Squares.write_scaled(graph, rows)
}

/// Images with each of the labels in turn, scaled: N x labels rows, image by image.
fn with_labels(
    graph: &mut Graph,
    network: &NetworkSpec,
    pixels: &OnnxValue,
    labels: &[Vec<f32>],
) -> OnnxValue {
    let classes = network.classes;
    let rows = prepared(graph, network, pixels);
    let width = network.layers.map(0).values();
    let (empty, width) = match network.label_embedding {
        LabelEmbedding::Append => {
            let pads = graph.ints(&[0, classes as i64, 0, 0]);
            (graph.op("Pad", &[&rows, &pads]), width + classes)
        }
        LabelEmbedding::Overlay | LabelEmbedding::None => {
            let keep: Vec<f32> = (0..width).map(|at| f32::from(u8::from(at >= classes))).collect();
            let keep = graph.floats(&[1, width], &keep);
            (graph.op("Mul", &[&rows, &keep]), width)
        }
    };

    let slots: Vec<f32> = labels
        .iter()
        .flat_map(|label| label.iter().copied().chain(std::iter::repeat_n(0.0, width - classes)))
        .collect();
    let slots = graph.floats(&[1, labels.len(), width], &slots);
    let each = graph.reshape(&empty, &[0, 1, width as i64]);
    let each = graph.op("Add", &[&each, &slots]);
    let each = graph.reshape(&each, &[-1, width as i64]);
    scaled(graph, &each)
}

/// The mean scores of the views of an image, by a network with batch normalisation.
fn by_views(
    graph: &mut Graph,
    spec: &Spec,
    tensors: &Tensors<'_>,
    pixels: &OnnxValue,
) -> OnnxValue {
    let network = &spec.network;
    let form = &spec.form;
    let views = usize::from(network.views);
    let images =
        if views == 1 { pixels.clone() } else { layers::views(graph, form, views, pixels) };
    let rows = unlabelled(graph, network, &images);
    let logits = tensors.by_maps(graph, form, rows);
    if views == 1 {
        return logits;
    }

    // The views are stacked along the batch axis.
    let each = graph.reshape(&logits, &[views as i64, -1, network.classes as i64]);
    let axes = [("axes", Attribute::Ints(vec![0])), ("keepdims", Attribute::Int(0))];
    graph.op_with("ReduceMean", &[&each], axes)
}

/// Adds the outputs of classes or labels. `scores` rank the classes as the model's `outputs` do.
fn name_outputs(graph: &mut Graph, network: &NetworkSpec, scores: &OnnxValue, outputs: &OnnxValue) {
    if let Some(labels) = network.target().as_labels() {
        let are_present = graph.scalar_op("GreaterOrEqual", outputs, labels.threshold());
        let are_present = graph.cast(&are_present, Number::I64);
        graph.output("labels", &are_present, Number::I64, &[network.classes]);
    } else {
        let attributes = [("axis", Attribute::Int(1)), ("keepdims", Attribute::Int(0))];
        let label = graph.op_with("ArgMax", &[scores], attributes);
        graph.output("label", &label, Number::I64, &[]);
    }
    graph.output("probabilities", outputs, Number::F32, &[network.classes]);
}

/// Adds the outputs of a number, in double precision, because a number may be far larger than its deviation.
/// The bounds of a guess are NaN.
fn name_number_outputs(graph: &mut Graph, scale: &NumberScale, outputs: &OnnxValue, row: &Row<'_>) {
    let guesses = scale.bound_lines().and_then(|_| row.guesses(graph));
    let outputs = graph.reshape(outputs, &[-1]);
    let outputs = graph.cast(&outputs, Number::F64);
    let bounds = ["low", "high"].into_iter().zip(scale.bound_lines().into_iter().flatten());
    let [least, most] = scale.range();
    for (name, [slope, shift]) in [("value", [1.0, 0.0])].into_iter().chain(bounds) {
        let steps = [
            ("Mul", scale.unit() * slope),
            ("Add", scale.origin() + scale.unit() * shift),
            ("Max", least),
            ("Min", most),
        ];
        let mut value = outputs.clone();
        for (kind, number) in steps {
            let number = graph.doubles(&[number]);
            value = graph.op(kind, &[&value, &number]);
        }
        if let Some(guesses) = &guesses
            && name != "value"
        {
            value = graph.op("Add", &[&value, guesses]);
        }
        graph.output(name, &value, Number::F64, &[]);
    }
}
