//! Every kernel that this processor can run, against the definition.

use crate::{COLUMNS, FixedFactor, Kernel, Line, MAX_STEPS, Product, Steps};

fn available() -> impl Iterator<Item = Kernel> {
    Kernel::ALL.iter().copied().filter(|kernel| kernel.is_available())
}

fn result(kernel: Kernel, product: &Product<'_>) -> Vec<i32> {
    let mut sums = vec![-1; product.rows.len() * product.columns()];
    kernel.multiply(product, &mut sums);
    sums
}

fn lines(count: usize, mut number: impl FnMut() -> i8) -> Vec<Line> {
    let mut lines = vec![Line::default(); count];
    for word in lines.iter_mut().flat_map(Line::words) {
        *word = u32::from_le_bytes([(); 4].map(|()| number().cast_unsigned()));
    }
    lines
}

#[test]
fn the_definition_is_the_sum_of_products() {
    let mut right = [Line::default(); 2];
    right[1].words()[3] = u32::from_le_bytes([2, (-3_i8).cast_unsigned(), 0, 127]);
    let steps: Steps = [(1, 1), (0, 0), (0, 1)].into_iter().collect();
    let product = Product::new((&[1, 10, 100, 5, 7], &[0]), &steps, (&right, 2));
    let mut expected = [0; COLUMNS];
    expected[3] = (20 - 300 + 7 * 127) + (2 - 30 + 5 * 127);
    assert_eq!(result(Kernel::Plain, &product), expected);
}

#[test]
fn all_edges_equal_the_definition() {
    let mut state = 1_u64;
    let mut below = |end: usize| {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (state >> 33) as usize % end
    };
    for (rows, blocks) in (0..=17).flat_map(|rows| (0..=9).map(move |blocks| (rows, blocks))) {
        let left: Vec<u8> = (0..203).map(|_| below(128) as u8).collect();
        let rows: Vec<usize> = (0..rows).map(|at| if at == 0 { 99 } else { below(100) }).collect();
        let count = below(12);
        let mut steps: Vec<_> = (0..count).map(|_| (below(101), below(7))).collect();
        // The last word of both factors.
        steps.extend((count > 0).then_some((100, 6)));
        let steps: Steps = steps.into_iter().collect();
        let right = lines(7 * blocks, || (below(255) as i32 - 127) as i8);
        let product = Product::new((&left, &rows), &steps, (&right, 7));
        for kernel in available() {
            assert_eq!(result(kernel, &product), result(Kernel::Plain, &product), "{kernel:?}");
        }
    }
}

#[test]
fn a_fixed_factor_equals_the_definition_where_16_bits_nearly_overflow() {
    const LINES: usize = 23;
    let mut state = 1_u64;
    let steps: Steps = (0..LINES).map(|line| (4 * line, line)).collect();
    // The first row has only the largest number. Eight weights of 32 fit with it, and eight of 33 do not.
    let left: Vec<u8> =
        (0..400).map(|at| if at < 4 * LINES { 127 } else { (at * at % 128) as u8 }).collect();
    for (lowest, count) in
        [(32, 1), (33, 1), (-33, 1), (31, 2), (20, 20), (-40, 20), (-70, 141), (-127, 255)]
    {
        let right = lines(3 * LINES, || {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            (lowest + (state >> 33) as i32 % count) as i8
        });
        for (kernel, rows) in available().flat_map(|kernel| [0, 1, 4, 9].map(|rows| (kernel, rows)))
        {
            let rows: Vec<usize> = (0..rows).map(|row| 37 * row).collect();
            let product = Product::new((&left, &rows), &steps, (&right[LINES..], LINES));
            let mut sums = vec![-1; rows.len() * product.columns()];
            FixedFactor::new(kernel, right.clone(), LINES).multiply(
                (&left, &rows),
                1..3,
                &mut sums,
            );
            assert_eq!(sums, result(Kernel::Plain, &product), "{kernel:?}, from {lowest}");
        }
    }
}

#[test]
fn prepared_factors_are_exact_on_both_sides_of_the_16_bit_bound() {
    const LINES: usize = 23;
    const ROWS: usize = 8;
    let steps: Steps = (0..LINES).map(|line| (4 * line, line)).collect();
    let mut state = 7u64;
    // Eight products of 64 x 64 are the first that overflow.
    for (size, spread) in [(0, 0), (63, 0), (64, 0), (65, 3), (90, 90), (127, 0), (127, 127)] {
        let mut number = || {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            size - ((state >> 33) % (spread + 1)) as i8
        };
        let left: Vec<u8> = (0..ROWS * 4 * LINES).map(|_| number().cast_unsigned()).collect();
        for (sign, rows) in [(1, 0..ROWS), (-1, 0..ROWS), (1, 3..7), (1, 1..5)] {
            let right = lines(3 * LINES, || sign * number());
            let starts: Vec<usize> = rows.clone().map(|row| row * 4 * LINES).collect();
            let product = Product::new((&left, &starts), &steps, (&right[LINES..], LINES));
            for kernel in available() {
                let mut sums = vec![-1; starts.len() * product.columns()];
                crate::Factors::new(kernel, &left, &right, LINES).multiply(
                    rows.clone(),
                    1..3,
                    &mut sums,
                );
                assert_eq!(sums, result(Kernel::Plain, &product), "{kernel:?}, {size}, {rows:?}");
            }
        }
    }
}

#[test]
fn the_longest_sums_of_the_extremes_are_exact() {
    let steps: Steps = std::iter::repeat_n((0, 0), MAX_STEPS).collect();
    for extreme in [127, -127] {
        let right = lines(7, || extreme);
        let product = Product::new((&[127; 4], &[0; 9]), &steps, (&right, 1));
        let expected = i32::try_from(MAX_STEPS as i64 * 4 * 127 * i64::from(extreme)).unwrap();
        for kernel in available() {
            assert_eq!(result(kernel, &product), [expected; 9 * 7 * COLUMNS], "{kernel:?}");
        }
    }
}

#[test]
fn steps_outside_a_factor_are_refused() {
    let is_refused = |row: usize, step: (usize, usize), count: usize| {
        let steps: Steps = std::iter::repeat_n(step, count).collect();
        let rows = [0, row];
        let right = [Line::default(); 4];
        std::panic::catch_unwind(|| Product::new((&[0; 10], &rows), &steps, (&right, 2))).is_err()
    };
    assert!(!is_refused(3, (3, 1), 1));
    assert!(is_refused(3, (4, 1), 1) && is_refused(3, (3, 2), 1));
    assert!(is_refused(usize::MAX, (5, 0), 1) && is_refused(0, (0, 0), MAX_STEPS + 1));
}

#[test]
fn the_fastest_available_kernel_is_chosen() {
    assert!(available().all(Kernel::works));
    assert_eq!(Some(Kernel::chosen()), available().next());
}
