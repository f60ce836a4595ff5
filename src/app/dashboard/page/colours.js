// Colours of machines, layers and shares.
//
// Rule: a machine keeps its colour for the whole run. The first eight can be told apart by colour-blind
// people (after Okabe and Ito); later ones are lighter and darker shades, and every one has its name.

const LIGHT = ['#0072b2', '#e69f00', '#009e73', '#cc79a7', '#56b4e9', '#d55e00', '#8c564b', '#8b8f2a'];
const DARK = ['#3b97d8', '#f0ae2b', '#1fb58a', '#dd92bb', '#8dd0f7', '#ec7a2c', '#c49c94', '#b5ba4a'];
const SHADES = [0, 0.4, -0.35, 0.2, -0.2, 0.55, -0.5, 0.65];

export const darkness = matchMedia('(prefers-color-scheme: dark)');

const parts = (hex) => [1, 3, 5].map((at) => parseInt(hex.slice(at, at + 2), 16));

/** The colour of a machine by its number, from 1, as red, green and blue. */
export function machine(number) {
  const index = number - 1;
  const shade = SHADES[Math.floor(index / 8) % 8];
  const towards = shade > 0 ? 255 : 0;
  return parts((darkness.matches ? DARK : LIGHT)[index % 8])
    .map((part) => Math.round(part + (towards - part) * Math.abs(shade)));
}

export const css = ([red, green, blue]) => `rgb(${red} ${green} ${blue})`;

// Cached, because reading a style forces a layout.
const known = new Map();

/** A colour of the style sheet, by its name there. */
export function styled(name) {
  const key = `${name} ${darkness.matches}`;
  if (!known.has(key)) {
    known.set(key, getComputedStyle(document.documentElement).getPropertyValue(`--${name}`).trim());
  }
  return known.get(key);
}

/** The font of the page, for text on a canvas. */
export const FONT = `12px ${getComputedStyle(document.body).fontFamily}`;

/** The colour of a layer: from dark violet at the bottom to light violet at the top. No machine is violet. */
export function layer(index, of) {
  const height = of > 1 ? index / (of - 1) : 0;
  const lightness = darkness.matches ? 52 + height * 36 : 34 + height * 44;
  return `oklch(${Math.round(lightness)}% 0.13 298)`;
}

/** Blends a colour into the background, and picks a readable text colour. */
export function tint(name, share) {
  const [ground, full] = [parts(styled('card')), parts(styled(name))];
  const mixed = ground.map((part, at) => Math.round(part + (full[at] - part) * share));
  const [red, green, blue] = mixed.map((part) => {
    const value = part / 255;
    return value <= 0.04045 ? value / 12.92 : ((value + 0.055) / 1.055) ** 2.4;
  });
  const luminance = 0.2126 * red + 0.7152 * green + 0.0722 * blue;
  return { ground: css(mixed), ink: luminance > 0.179 ? '#000' : '#fff' };
}
