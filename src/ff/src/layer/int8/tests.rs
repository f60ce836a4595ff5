//! The three products in bytes against those in floats.

use ndarray::Array2;

use crate::layer::Sign;
use crate::layer::{Backward, Layer, ProductSpec, Window};
use crate::map::{Layout, Map};
use crate::numerics::{Buffers, Inline, Workers};
use crate::optimizer::{Group, Optimizer, Parameter, Rates, Rule};
use crate::rng::{Key, Purpose, Stream};
use crate::tests::Scoped;

/// The outputs, the inputs' gradients where a layer has them, and the gradient.
fn products(
    product: ProductSpec,
    [inputs, weights, gradients]: &[Array2<f32>; 3],
    workers: &dyn Workers,
) -> [Vec<f32>; 3] {
    let buffers = &mut Buffers::default();
    product.with(|op| {
        let mut outputs = Array2::from_elem(gradients.dim(), f32::NAN);
        let saved = op.forward(weights, inputs, &mut outputs, buffers, workers);
        let backward =
            Backward { inputs: inputs.view(), gradients: gradients.view(), saved: &saved };
        let is_inner = product.window.stride == 1 && product.input.groups == 1;
        let below = is_inner.then(|| op.input_gradients(weights, backward, buffers, workers));
        let mut parameter = Parameter::new(weights.clone());
        let rates = Rates { lr: 1.0, decay: 0.0 };
        let rule = Rule::new(Optimizer::Sgd, rates, rates, 0, 1).for_group(Group::Filters);
        op.backward(&mut parameter, backward, &rule, buffers, workers);
        let all = |matrix: Array2<f32>| matrix.into_iter().collect();
        [all(outputs), all(below.unwrap_or_default()), parameter.first]
    })
}

fn random_case(stream: &mut Stream, case: usize) -> (ProductSpec, usize) {
    let mut pick = |all: &[usize]| all[stream.below(all.len() as u32) as usize];
    // The last cases have several tiles, and several pieces in each.
    let sides: &[usize] = if case < 60 { &[2, 3, 4, 7, 18] } else { &[35] };
    let groups = pick(&[1, 1, 3]);
    let channels = pick(&[1, 2, 5, 20]);
    let map = Map { channels: groups * channels, height: pick(sides), width: pick(sides) };
    let window = Window { side: pick(&[1, 3, 3, 7]), stride: pick(&[1, 1, 2]) };
    let pools = window.stride == 1 && pick(&[0, 1]) == 1;
    let layer = Layer::Convolution { channels: pick(&[4, 16, 36, 84]), pools };
    (ProductSpec { input: Layout { map, groups }, window, ..layer.on(map) }, pick(&[1, 4, 9]))
}

#[test]
fn bytes_equal_floats_on_numbers_that_need_no_rounding() {
    let mut stream = Key::new(1, Purpose::Data).stream();
    for case in 0..66 {
        let (floats, count) = random_case(&mut stream, case);
        let sign = if case % 2 == 0 { Sign::Signed } else { Sign::Unsigned };
        // Every scale is a power of two, or divides what it scales without a rest.
        let mut matrix = |shape, [least, top]: [f32; 2]| {
            Array2::from_shape_simple_fn(shape, || if stream.below(2) == 0 { least } else { top })
        };
        let range = if sign == Sign::Signed { [-63.0, 63.0] } else { [0.0, 127.0] };
        let mut factors = [
            matrix((count, floats.input.map.values()), range),
            matrix(floats.with(|op| op.weights().shape()), [-127.0, 127.0]),
            matrix((count, floats.output().values()), [-1.0, 1.0]),
        ];
        factors[0].column_mut(0).fill(range[1]);
        let int8 = ProductSpec { int8: Some(sign), ..floats };
        let exact = products(floats, &factors, &Inline);
        let found = products(int8, &factors, &Inline);
        for (at, (exact, found)) in exact.iter().zip(&found).enumerate() {
            let most = exact.iter().fold(0.0, |most: f32, x| most.max(x.abs()));
            let is_near = exact.iter().zip(found).all(|(a, b)| (a - b).abs() <= 1e-5 * most);
            assert!(is_near && exact.len() == found.len(), "product {at} of {int8:?}, {count}");
        }
        assert_eq!(products(int8, &factors, &Scoped(3)), found);
    }
}

#[test]
fn rounding_costs_a_few_percent_and_hides_no_fault() {
    let mut stream = Key::new(2, Purpose::Data).stream();
    let map = Map { channels: 16, height: 9, width: 9 };
    let floats = Layer::Convolution { channels: 32, pools: false }.on(map);
    let int8 = ProductSpec { int8: Some(Sign::Unsigned), ..floats };
    // Samples and filters of very different sizes.
    let mut matrix = |shape: (usize, usize)| {
        Array2::from_shape_fn(shape, |(row, _)| stream.normal() * (1 + row % 8 * 3) as f32)
    };
    let mut factors = [matrix((8, map.values())), matrix((9 * 16, 32)), matrix((8, 81 * 32))];
    factors[0].mapv_inplace(|x| x.max(0.0));
    let exact = products(floats, &factors, &Inline);
    let found = products(int8, &factors, &Inline);
    for (exact, found) in exact.iter().zip(&found) {
        let error: f32 = exact.iter().zip(found).map(|(a, b)| (a - b) * (a - b)).sum();
        let share = (error / exact.iter().map(|x| x * x).sum::<f32>()).sqrt();
        assert!((0.001..0.04).contains(&share), "{share}");
    }
    for (at, fault) in [(0, f32::NAN), (1, f32::INFINITY), (2, f32::NAN)] {
        let mut factors = factors.clone();
        factors[at][(3, 5)] = fault;
        let spoiled = &products(int8, &factors, &Inline)[if at == 2 { 2 } else { 0 }];
        assert!(spoiled.iter().any(|x| !x.is_finite()), "{at}");
    }
}
