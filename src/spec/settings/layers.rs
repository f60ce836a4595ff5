//! `--layers` without the input.
//!
//! Rule: a first number that equals the width of the samples is the input, and any other is a layer. `auto` stands for
//! the input whatever its width is. Until the samples are known, such layers have an input without values.

use super::builder::SpecBuilder;
use crate::{
    data::Data,
    ff::{Architecture, ArchitectureError, Map},
    spec::SampleForm,
};

const AUTO: &str = "auto";

/// Parses the value of `--layers`.
pub(crate) fn parse_layers(text: &str) -> Result<Architecture, ArchitectureError> {
    let (first, rest) = text.split_once(',').unwrap_or((text, ""));
    if first.trim() == AUTO && !rest.is_empty() {
        return format!("0,{rest}").parse();
    }

    // A convolution or a stage cannot be the input.
    if first.parse::<Architecture>().is_err() { format!("0,{text}").parse() } else { text.parse() }
}

/// The layers as [`parse_layers`] reads them.
pub(crate) fn layers_as_typed(layers: &Architecture) -> String {
    let text = layers.to_string();
    match text.split_once(',') {
        Some((_, rest)) if layers.map(0).values() == 0 => format!("{AUTO},{rest}"),
        _ => text,
    }
}

impl SpecBuilder {
    /// The first entry of `--layers`, if that may be the input.
    pub(crate) fn typed_input(&self) -> Option<Map> {
        let layers = self.layers.as_ref().filter(|layers| !layers.layers().is_empty())?;
        Some(layers.map(0)).filter(|input| input.values() > 0)
    }

    /// These settings, with layers that begin with the samples of `data`.
    pub(in crate::spec) fn with_input_of(&self, data: &Data) -> Self {
        let layers =
            self.layers.as_ref().map(|layers| on_input(layers, SampleForm::of(data).map()));
        Self { layers, ..self.clone() }
    }
}

/// Convolutions on another shape stay as they are, and are refused later.
fn on_input(layers: &Architecture, input: Map) -> Architecture {
    let first = layers.map(0).values();
    if first == 0 {
        return layers.with_input(input);
    }

    let begins_with_input = first == input.values() && !layers.layers().is_empty();
    if begins_with_input || layers.is_convolutional() {
        return layers.clone();
    }
    [vec![input.values(), first], layers.channels()].concat().into()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{ff::Objective, spec::Spec};

    fn built(typed: &str) -> Result<Spec, String> {
        let layers = parse_layers(typed).map_err(|error| error.to_string())?;
        assert_eq!(parse_layers(&layers_as_typed(&layers)).as_ref(), Ok(&layers));
        let settings = Spec::builder().layers(layers).objective(Objective::Softmax);
        settings.build(&Data::open("digits:200+20").unwrap()).map_err(|error| error.to_string())
    }

    #[test]
    fn layers_without_the_input_give_the_run_of_those_with_it() {
        for (short, whole) in [
            ("32", "784,32"),
            ("784", "784,784"),
            ("64, 32", "784,64,32"),
            ("auto,64,32", "784,64,32"),
            ("auto,784,32", "784,784,32"),
            ("8c3p2,32", "1x28x28,8c3p2,32"),
            ("auto,8c3p2+8c3", "1x28x28,8c3p2+8c3"),
        ] {
            let spec = built(short).unwrap();
            assert_eq!(spec.network.layers.to_string(), whole);
            assert_eq!(spec, built(whole).unwrap());
        }
    }

    #[test]
    fn a_wrong_shape_and_a_list_without_layers_are_refused() {
        assert!(built("3x32x32,8c3").unwrap_err().contains("begin with 1x28x28"));
        for wrong in ["auto", "auto,", "", "0", "64,auto", "auto,0"] {
            assert!(built(wrong).is_err(), "{wrong}");
        }
    }
}
