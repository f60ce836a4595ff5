// Says whether a model of pictures learns from features or from pixels, and offers the other way and the other network.

import { element, say } from './parts.js';

/** @typedef {{ chosen: string, of_model: string | null, is_changing: boolean }} Network */

/**
 * @typedef {object} Project
 * @property {{ table: object | null, classes: { photos: string[] }[], model: { features: boolean, tuned: boolean } | null, network: Network | null, invitation: object | null }} shown
 * @property {boolean} isTraining
 * @property {(action: string, fields: object) => Promise<unknown>} change
 */

/**
 * @param {Project} project
 * @param {string} layers Those of the run under way, as `--layers` takes them; empty before it has begun.
 */
export function drawInputs(project, layers) {
  const { table, classes, model } = project.shown;
  // Convolutions begin with the shape of a picture. So do the stages of a pretrained network, which have a letter of their own.
  const usesPixels = project.isTraining ? layers.includes('x') && !/\d[rdg]\b/.test(layers) : !model?.features && !model?.tuned;
  const hasRemotePhotos = classes.some((it) => it.photos.some((photo) => photo.endsWith('.features')));
  element('inputs').hidden = Boolean(table) || hasRemotePhotos || (project.isTraining ? !usesPixels : !model);
  say('inputs-words', usesPixels ? 'Learns from the pixels, which suits drawings. Photos do better with a pretrained network.' : 'Uses a network that was pretrained on photos. Drawings may do better without it.');
  say('switch-inputs', usesPixels ? 'Train as photos' : 'Train as drawings');
  element('switch-inputs').hidden = project.isTraining;
  element('switch-inputs').onclick = async () => {
    await project.change('set-inputs', { inputs: usesPixels ? 'features' : 'pixels' });
    await project.change('train', { afresh: true });
  };
}

/** @param {Network} network */
function networkState(network) {
  if (network.is_changing) return 'The next training starts afresh.';
  const isOther = network.of_model && network.of_model !== network.chosen;
  return isOther ? `This model still has the ${network.of_model} network. Train from the start tries the ${network.chosen} one.` : '';
}

/** @param {Project} project */
export function drawNetwork(project) {
  // An open invitation has told its machines which network to use.
  const network = project.isTraining || project.shown.invitation ? null : project.shown.network;
  element('network-choice').hidden = !network;
  say('network-state', network ? networkState(network) : '');
  if (!network) return;
  const select = /** @type {HTMLSelectElement} */ (element('network-select'));
  select.value = network.chosen;
  select.onchange = () => project.change('set-network', { network: select.value });
}
