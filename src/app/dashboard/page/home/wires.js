// Draws curves between elements, into an SVG that lies behind them.

const SVG = 'http://www.w3.org/2000/svg';

/**
 * @typedef {object} Wire
 * @property {[number, number]} from In the window's coordinates.
 * @property {[number, number]} to
 * @property {string} colour
 */

/**
 * Paths are reused, so that their animation does not start again.
 * @param {Element} svg
 * @param {Wire[]} wires
 * @param {'across' | 'down'} direction
 */
export function drawWires(svg, wires, direction) {
  const { left, top } = svg.getBoundingClientRect();
  while (svg.children.length > wires.length) svg.lastChild?.remove();
  wires.forEach(({ from, to, colour }, at) => {
    const path = svg.children[at] ?? svg.appendChild(document.createElementNS(SVG, 'path'));
    const [x, y, endX, endY] = [from[0] - left, from[1] - top, to[0] - left, to[1] - top].map(Math.round);
    const [midX, midY] = [(x + endX) / 2, (y + endY) / 2];
    const bends = direction === 'across' ? `${midX} ${y} ${midX} ${endY}` : `${x} ${midY} ${endX} ${midY}`;
    path.setAttribute('d', `M${x} ${y}C${bends} ${endX} ${endY}`);
    path.setAttribute('style', `stroke: ${colour}`);
  });
}
