//! The planes of a JPEG, of which only the mean of each block is kept.
//!
//! Rule: a block of any plane covers whole blocks of the image, so the mean of an area is exact.

/// Pixels of a block's side.
pub(super) const SIDE: usize = 8;

/// The most blocks of a plane that share a part of a scan, each way.
const MAX_FACTOR: usize = 4;

/// A plane: the brightness, or one of the two differences of colour.
#[derive(Debug)]
pub(super) struct Component {
    pub(super) id: u8,
    /// Blocks in the smallest part of the image that has whole blocks of all planes.
    pub(super) across: usize,
    pub(super) down: usize,
    /// Blocks of the image that one covers each way, as powers of two.
    wide: u32,
    tall: u32,
    /// The number of its table of steps.
    pub(super) table: usize,
    /// Blocks of the image alone.
    pub(super) columns: usize,
    pub(super) rows: usize,
    /// Blocks of a row, those that fill it up as well.
    pub(super) stride: usize,
    /// Eight times the mean of each block, less that of grey, in steps; nothing before its first scan.
    pub(super) means: Vec<i32>,
    /// The size of a step.
    pub(super) step: i32,
}

/// The planes of an image.
#[derive(Debug)]
pub(super) struct Components {
    /// Pixels.
    pub(super) height: usize,
    pub(super) width: usize,
    /// Parts that have whole blocks of all planes.
    pub(super) columns: usize,
    pub(super) rows: usize,
    pub(super) all: Vec<Component>,
}

impl Components {
    /// The planes that the header of a frame describes; `None` if they are not the usual ones.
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
            // A plane that is alone has nothing to share.
            1 => [1, 1],
            _ => [factors >> 4, factors & 15].map(usize::from),
        };
        let most = |way: usize| components.iter().map(|component| factors(component)[way]).max();
        let (across, down) = (most(0)?, most(1)?);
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

    /// The mean colour of each block of the image, the channels side by side.
    pub(super) fn pixels(&self) -> Option<Vec<u8>> {
        if self.all.iter().any(|component| component.means.is_empty()) {
            return None;
        }
        let (height, width) = (self.height.div_ceil(SIDE), self.width.div_ceil(SIDE));
        let mut pixels = Vec::with_capacity(height * width * self.all.len());
        for y in 0..height {
            let row = |component: &Component| (y >> component.tall) * component.stride;
            let starts: Vec<usize> = self.all.iter().map(row).collect();
            let mean = |number: usize, x: usize| {
                let component = &self.all[number];
                // Eighths, from black or from no colour to the full one.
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

/// How many times `own` goes into `most`, as a power of two, if it is one.
fn power(most: usize, own: usize) -> Option<u32> {
    let times = most.checked_div(own)?;
    (times * own == most && times.is_power_of_two()).then(|| times.trailing_zeros())
}

/// A colour from eighths, as JFIF defines it.
fn rgb([luma, blue, red]: [i32; 3]) -> [u8; 3] {
    // 1.402, 0.344136, 0.714136 and 1.772 in parts of 65,536.
    let luma = luma << 16;
    [luma + 91_881 * red, luma - 22_554 * blue - 46_802 * red, luma + 116_130 * blue].map(byte)
}

/// A pixel from its difference to grey, in parts of 8 x 65,536.
fn byte(value: i32) -> u8 {
    (((value + (1 << 18)) >> 19) + 128).clamp(0, 255) as u8
}
