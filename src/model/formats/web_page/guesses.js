// Tells when a row is unlike those of the training, as `ffp2p predict` does.

/**
 * @typedef {object} Domain What the model knows of a column.
 * @property {boolean} knows_blanks
 * @property {[number, number] | null} limits
 * @property {string[]} missing The cells that stand for a missing value.
 * @property {number[]} codes Those of them that are numbers.
 */

/**
 * Why the answer is a guess; empty if it is none.
 * @param {{ name: string, domain: Domain, isNumeric: boolean, values: number[] }[]} columns
 */
export function guessNote(columns) {
  const reasons = [];
  for (const { name, domain, isNumeric, values } of columns) {
    const [number] = values;
    const isBlank = isNumeric ? Number.isNaN(number) || domain.codes.includes(number) : !values.includes(1);
    if (isBlank) {
      if (!domain.knows_blanks) reasons.push(`${name} is missing${isNumeric ? '' : ' or new'}`);
    } else if (domain.limits && (number < domain.limits[0] || number > domain.limits[1])) {
      reasons.push(`${number} in ${name} is unlike the training rows`);
    }
  }
  return reasons.length > 0 ? `This is a guess: ${reasons.join('; ')}.` : '';
}
