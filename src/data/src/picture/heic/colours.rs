//! Turns luma and chroma into RGB, with integers. As for JPEG, colour profiles are not applied.

use super::reader::Reader;

/// Binary places of the factors.
const PLACES: u32 = 20;

/// The sum of the weights of red, green and blue in luma.
const WHOLE: i64 = 10_000;

/// How colours are coded, in the numbers of ITU-T H.273.
#[derive(Clone, Copy, Debug)]
pub(super) struct Coding {
    pub(super) matrix: usize,
    pub(super) is_full_range: bool,
}

impl Coding {
    pub(super) const UNSPECIFIED: Self = Self { matrix: 2, is_full_range: false };

    /// `None` if the property holds a profile instead.
    pub(super) fn of_property(mut property: Reader<'_>) -> Option<Self> {
        property.kind().filter(|kind| kind == b"nclx")?;
        let _primaries_and_transfer = property.number(32)?;
        Some(Self { matrix: property.number(16)?, is_full_range: property.flag()? })
    }
}

#[derive(Debug)]
pub(super) struct ToRgb {
    /// The samples of black.
    black: [i32; 3],
    /// For red, green and blue, those of the three samples.
    factors: [[i32; 3]; 3],
}

impl ToRgb {
    /// For samples of 8 to 12 bits. `None` for a matrix that cameras do not use.
    pub(super) fn new(Coding { matrix, is_full_range }: Coding, depth: u8) -> Option<Self> {
        let extra = depth - 8;
        let spans =
            if is_full_range { [(1 << depth) - 1; 2] } else { [219 << extra, 224 << extra] };
        let [luma, chroma] = spans.map(|span: i64| (255 << PLACES) / span);
        let luma = luma as i32;
        let darkest = if is_full_range { 0 } else { 16 << extra };
        let (red, blue) = match matrix {
            // Lossless files keep green, blue and red as they are.
            0 => {
                let factors = [[0, 0, luma], [luma, 0, 0], [0, luma, 0]];
                return Some(Self { black: [darkest; 3], factors });
            }
            1 => (2126, 722),
            2 | 5 | 6 => (2990, 1140),
            9 => (2627, 593),
            _ => return None,
        };
        let own = |weight: i64| 2 * chroma * (WHOLE - weight) / WHOLE;
        let in_green = |weight: i64| (-own(weight) * weight / (WHOLE - red - blue)) as i32;
        let factors = [
            [luma, 0, own(red) as i32],
            [luma, in_green(blue), in_green(red)],
            [luma, own(blue) as i32, 0],
        ];
        Some(Self { black: [darkest, 128 << extra, 128 << extra], factors })
    }

    pub(super) fn pixel(&self, [y, u, v]: [i32; 3]) -> [u8; 3] {
        let [y, u, v] = [y - self.black[0], u - self.black[1], v - self.black[2]];
        let channel = |[of_y, of_u, of_v]: [i32; 3]| {
            ((of_y * y + of_u * u + of_v * v + (1 << (PLACES - 1))) >> PLACES).clamp(0, 255) as u8
        };
        [channel(self.factors[0]), channel(self.factors[1]), channel(self.factors[2])]
    }
}
