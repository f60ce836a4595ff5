//! The colour components of a JPEG, with one DC coefficient per block.

pub(super) const SIDE: usize = 8;

/// The largest sampling factor.
const MAX_FACTOR: usize = 4;

/// Y, Cb or Cr.
#[derive(Debug)]
pub(super) struct Component {
    pub(super) id: u8,
    /// Sampling factors: blocks per minimum coded unit (MCU).
    pub(super) across: usize,
    pub(super) down: usize,
    /// The base-2 logarithm of the subsampling.
    wide: u32,
    tall: u32,
    /// The index of its quantisation table.
    pub(super) table: usize,
    /// In blocks, without padding.
    pub(super) columns: usize,
    pub(super) rows: usize,
    /// Blocks per row, with padding.
    pub(super) stride: usize,
    /// Quantised DC coefficients; empty before the first scan.
    pub(super) means: Vec<i32>,
    /// The DC quantisation step.
    pub(super) step: i32,
}

#[derive(Debug)]
pub(super) struct Components {
    /// In pixels.
    pub(super) height: usize,
    pub(super) width: usize,
    /// In MCUs.
    pub(super) columns: usize,
    pub(super) rows: usize,
    pub(super) all: Vec<Component>,
}

impl Components {
    /// Parses a frame header; `None` unless it has one or three 8-bit components.
    pub(super) fn read(header: &[u8]) -> Option<Self> {
        let (&[8, a, b, c, d, count], components) = header.split_first_chunk()? else {
            return None;
        };
        let [height, width] = [[a, b], [c, d]].map(|pair| usize::from(u16::from_be_bytes(pair)));
        let (components, []) = components.as_chunks::<3>() else { return None };
        if components.len() != usize::from(count) || !matches!(count, 1 | 3) {
            return None;
        }

        let factors = |&[_, factors, _]: &[u8; 3]| match count {
            // Sampling factors do not apply to a single component.
            1 => [1, 1],
            _ => [factors >> 4, factors & 15].map(usize::from),
        };
        let most = |way: usize| components.iter().map(|component| factors(component)[way]).max();
        let across = most(0)?;
        let down = most(1)?;
        if !(1..=MAX_FACTOR).contains(&across) || !(1..=MAX_FACTOR).contains(&down) {
            return None;
        }

        let columns = width.div_ceil(SIDE * across);
        let rows = height.div_ceil(SIDE * down);
        let component = |component: &[u8; 3]| {
            let own = factors(component);
            Some(Component {
                id: component[0],
                across: own[0],
                down: own[1],
                wide: power(across, own[0])?,
                tall: power(down, own[1])?,
                table: usize::from(component[2]),
                columns: (width * own[0]).div_ceil(SIDE * across),
                rows: (height * own[1]).div_ceil(SIDE * down),
                stride: columns * own[0],
                means: Vec::new(),
                step: 0,
            })
        };
        let all = components.iter().map(component).collect::<Option<_>>()?;
        Some(Self { height, width, columns, rows, all })
    }

    /// The mean colour of each block, with interleaved channels.
    pub(super) fn pixels(&self) -> Option<Vec<u8>> {
        if self.all.iter().any(|component| component.means.is_empty()) {
            return None;
        }
        let height = self.height.div_ceil(SIDE);
        let width = self.width.div_ceil(SIDE);

        let mut pixels = Vec::with_capacity(height * width * self.all.len());
        for y in 0..height {
            let row = |component: &Component| (y >> component.tall) * component.stride;
            let starts: Vec<usize> = self.all.iter().map(row).collect();
            let mean = |number: usize, x: usize| {
                let component = &self.all[number];
                // A DC coefficient is 8 x (mean - 128).
                let mean = component.means[starts[number] + (x >> component.wide)];
                mean.saturating_mul(component.step).clamp(-1024, 1016)
            };
            match self.all.len() {
                1 => pixels.extend((0..width).map(|x| byte(mean(0, x) << 16))),
                _ => pixels.extend((0..width).flat_map(|x| rgb([0, 1, 2].map(|i| mean(i, x))))),
            }
        }
        Some(pixels)
    }
}

/// The base-2 logarithm of `most / own`, if it is an integer.
fn power(most: usize, own: usize) -> Option<u32> {
    let times = most.checked_div(own)?;
    (times * own == most && times.is_power_of_two()).then(|| times.trailing_zeros())
}

/// JFIF's conversion from YCbCr, applied to DC coefficients.
fn rgb([luma, blue, red]: [i32; 3]) -> [u8; 3] {
    // 1.402, 0.344136, 0.714136 and 1.772, with 16 fractional bits.
    let luma = luma << 16;
    [luma + 91_881 * red, luma - 22_554 * blue - 46_802 * red, luma + 116_130 * blue].map(byte)
}

/// Rounds a value with 19 fractional bits, and undoes the level shift.
fn byte(value: i32) -> u8 {
    (((value + (1 << 18)) >> 19) + 128).clamp(0, 255) as u8
}
