// The camera, and the dialog that takes series of photos with it.
//
// Rule: only the preview is mirrored, by the style sheet. Frames are as the camera sees them.

import { $ } from './dom.js';
import { guarded } from './files.js';
import { count } from '../format.js';

const INTERVAL = 200; // milliseconds between two photos of a series
const MAX_SERIES = 300;

export async function startCamera(video) {
  if (!navigator.mediaDevices) {
    throw new Error('Browsers allow a camera only on the machine that runs ffp2p. Take photos with the camera app, and add them as files.');
  }
  video.srcObject = await navigator.mediaDevices.getUserMedia({ video: { width: 640, height: 480 } }).catch((error) => {
    throw new Error(`The camera cannot be used (${error.message}). Allow it in the address bar, or add photos as files.`);
  });
  await video.play();
}

export function stopCamera(video) {
  video.srcObject?.getTracks().forEach((track) => track.stop());
  video.srcObject = null;
}

/** The current frame as a JPEG file. */
export function frame(video) {
  const canvas = new OffscreenCanvas(video.videoWidth, video.videoHeight);
  canvas.getContext('2d').drawImage(video, 0, 0);
  return canvas.convertToBlob({ type: 'image/jpeg', quality: 0.9 });
}

/** Opens the dialog. `save` receives each series as files, and returns the photos that the class then has. */
export async function record(className, save) {
  const [dialog, video, hold] = ['recorder', 'recorder-video', 'hold'].map($);
  await startCamera(video);
  let series = null;
  const begin = async () => {
    if (series) return;
    const [own, stamp] = [(series = []), Date.now()];
    hold.ariaPressed = 'true';
    // Frames that share the part of their name before "frame" are held out for testing together.
    await guarded({}, async () => {
      do {
        own.push({ path: `camera-${stamp}-frame${own.length + 1}.jpg`, file: await frame(video) });
        hold.textContent = count(own.length, 'photo');
        await new Promise((resume) => setTimeout(resume, INTERVAL));
      } while (series === own && own.length < MAX_SERIES);
    });
    hold.textContent = 'Hold to take photos';
    $('taken').textContent = `${className} has ${count(await save(own), 'photo')}`;
  };
  const end = () => {
    series = null;
    hold.ariaPressed = null;
  };
  hold.onpointerdown = begin;
  hold.onkeydown = ({ key }) => void ((key === ' ' || key === 'Enter') && begin());
  hold.onpointerup = hold.onpointerleave = hold.onpointercancel = hold.onkeyup = hold.onblur = end;
  hold.oncontextmenu = (event) => event.preventDefault();
  $('recorder-close').onclick = () => dialog.close();
  dialog.onclose = () => {
    end();
    stopCamera(video);
  };
  $('recorder-title').textContent = `Photos for ${className}`;
  $('taken').textContent = '';
  dialog.showModal();
  hold.focus();
}
