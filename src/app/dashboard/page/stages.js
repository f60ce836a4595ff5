// The words for the progress of a job. The stages are those of src/events/stage.rs.

import { duration } from './format.js';

/** @type {Record<string, string>} */
const NAMES = {
  scan: 'Looking at the files',
  decode: 'Reading files',
  split: 'Splitting the data',
  download: 'Getting the pretrained network',
  load: 'Loading the pretrained network',
  probe: 'Choosing resolution and crop',
  resize: 'Resizing the photos',
  features: 'Computing features',
  select: 'Running trials',
  'quick-model': 'Training the quick model',
  profile: 'Profiling the photos',
  train: 'Training',
  'fine-tune': 'Fine-tuning',
  evaluate: 'Evaluating',
  review: 'Checking the labels',
};

/** @typedef {{ stage: string, done: number, of: number, fraction?: number, seconds_left?: number }} Progress */

/** @param {Progress} progress */
export const stageName = ({ stage }) => NAMES[stage] ?? 'Preparing';

/** @param {Progress} progress */
export const timeLeft = ({ seconds_left: seconds }) => (seconds === undefined ? '' : `About ${duration(Math.max(1, seconds))} left.`);
