// Says how little a score on few samples tells, as the terminal does.

const FEW_SAMPLES = 200;
const Z = 1.96;

/**
 * A clause with Wilson's 95 % interval; empty if there are enough samples.
 * @param {number} share
 * @param {number} samples
 */
export function uncertainty(share, samples) {
  if (samples >= FEW_SAMPLES) return '';
  const centre = share * samples + Z * Z / 2;
  const radius = Z * Math.sqrt(samples * share * (1 - share) + Z * Z / 4);
  const [low, high] = [centre - radius, centre + radius].map((bound) => Math.round(100 * bound / (samples + Z * Z)));
  return `, so probably ${low} to ${high} % on new ones`;
}
