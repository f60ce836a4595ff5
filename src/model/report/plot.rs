//! Predicted against true values, as a self-contained SVG file.

use std::fmt::Write as _;

use super::{confusion::escaped, quality::metrics_in_words};
use crate::{data::rounded, ff::Metrics};

/// The side of the square and the margins around it, in pixels.
const SIDE: f64 = 480.0;
const LEFT: f64 = 110.0;
const TOP: f64 = 50.0;
const RIGHT: f64 = 50.0;
const BOTTOM: f64 = 60.0;
const MAX_TICKS: u8 = 6;

/// Round numbers from `least` to `most`.
fn ticks(least: f64, most: f64) -> impl Iterator<Item = f64> {
    let rough = (most - least) / f64::from(MAX_TICKS);
    let power = libm::exp10(libm::log10(rough).floor());
    let step =
        [1.0, 2.0, 5.0].into_iter().find(|factor| factor * power >= rough).unwrap_or(10.0) * power;
    let first = (least / step).ceil();
    (0..=MAX_TICKS).map(move |at| (first + f64::from(at)) * step).filter(move |tick| *tick <= most)
}

/// A point is a true and a predicted value of the number `name`.
pub(crate) fn svg(name: &str, points: &[[f64; 2]], metrics: &Metrics) -> String {
    let all = points.as_flattened().iter().copied();
    let least = all.clone().reduce(f64::min).unwrap_or(0.0);
    let most = all.reduce(f64::max).unwrap_or(0.0);
    let margin = if most > least { (most - least) / 40.0 } else { 1.0 };
    let [least, most] = [least - margin, most + margin];
    let x = |value: f64| LEFT + SIDE * (value - least) / (most - least);
    let y = |value: f64| TOP + SIDE * (most - value) / (most - least);
    let name = escaped(name);
    let [width, height] = [LEFT + SIDE + RIGHT, TOP + SIDE + BOTTOM];
    let [right, bottom] = [LEFT + SIDE, TOP + SIDE];
    let mut text = format!(
        "<svg xmlns='http://www.w3.org/2000/svg' width='{width}' height='{height}' viewBox='0 0 {width} {height}' \
         font-family='sans-serif' font-size='12' text-anchor='middle'><title>Predicted against true values</title>\
         <rect width='100%' height='100%' fill='white'/>\
         <text x='{centre}' y='30' font-size='14'>{}</text><text x='{centre}' y='{}'>true {name}</text>\
         <text transform='translate(20 {}) rotate(-90)'>predicted {name}</text>",
        metrics_in_words(&metrics.metrics, 3),
        bottom + 44.0,
        TOP + SIDE / 2.0,
        centre = LEFT + SIDE / 2.0,
    );

    for tick in ticks(least, most) {
        let _ = write!(
            text,
            "<path d='M{x:.1} {TOP}V{bottom}M{LEFT} {y:.1}H{right}' stroke='#e4e4e4'/>\
             <text x='{x:.1}' y='{}'>{label}</text><text x='{}' y='{y:.1}' dy='4' text-anchor='end'>{label}</text>",
            bottom + 20.0,
            LEFT - 8.0,
            x = x(tick),
            y = y(tick),
            label = rounded(tick),
        );
    }

    let _ = write!(
        text,
        "<path d='M{LEFT} {bottom}L{right} {TOP}' stroke='#555'/><g fill='#1f6fb5' fill-opacity='0.45'>"
    );
    for [truth, answer] in points {
        let _ = write!(text, "<circle cx='{:.1}' cy='{:.1}' r='2.5'/>", x(*truth), y(*answer));
    }
    text + "</g></svg>\n"
}
