// What an invitation must not lose or give away, and the figures that a host and a contributor are shown.
//
// node tests/browser/invitation.mjs FFP2P OUTDIR TAR-OF-HAND-SIGNS DEFAULT-WEIGHTS
//
// It needs root.

import { execFileSync } from 'node:child_process';
import { copyFileSync, existsSync, mkdirSync, readFileSync, readdirSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';

import { PATIENCE, accessible, check, drop, main, picture, until } from './browser.mjs';
import { room } from './room.mjs';

const SCREEN = { width: 1280, height: 800 };
const PHONE = { width: 390, height: 844 };
const FAREWELL_PATIENCE = 15_000; // milliseconds
const CLASSES = ['ant', 'bee'];
const [SERIES, FRAMES] = [24, 8];

const [program, out, archive, weights] = process.argv.slice(2).map((path) => resolve(path));
const { folder, machines: [host, machine] } = room(program, ['teacher', 'pc-02']);
const backbone = join(host.home, '.cache/ffp2p/models/resnet18.safetensors');

const shows = (page, id, pattern, sentence) =>
  until(page, sentence, ([id, pattern]) => new RegExp(pattern).test(document.getElementById(id).textContent), [id, pattern]);
const click = (page, name) => page.getByRole('button', { name, exact: true }).click({ timeout: PATIENCE });

function put(path, bytes) {
  mkdirSync(join(folder, path, '..'), { recursive: true });
  writeFileSync(join(folder, path), bytes);
}

/** Deals two signs to the host and the machine, which gets one wrong label, and makes series of one photo each, in classes that mean nothing. */
function deal() {
  execFileSync('tar', ['xf', archive, '-C', folder]);
  const signs = readdirSync(join(folder, 'train')).map((sign) => join(folder, 'train', sign));
  const photo = (sign, at) => readFileSync(join(signs[sign], readdirSync(signs[sign]).sort()[at]));
  CLASSES.forEach((name, sign) => {
    for (let at = 0; at < 4; at++) put(`guest/${name}/${at}.jpg`, photo(at === 0 ? 1 - sign : sign, 100 + 3 * at));
    for (let at = 0; at < 30; at++) put(`${at < 20 ? 'signs' : 'mine'}/${name}/${at}.jpg`, at === 29 && sign === 0 ? photo(1, 120) : photo(sign, 3 * at));
  });
  for (let series = 0; series < SERIES; series++) {
    for (let frame = 0; frame < FRAMES; frame++) {
      // Bytes after the end of a JPEG change the file, and not the picture.
      const bytes = Buffer.concat([photo(5, 4 * series), Buffer.from([frame])]);
      put(`series/${CLASSES[series % 2]}/camera-${series}-frame${frame}.jpg`, bytes);
    }
  }
  mkdirSync(join(backbone, '..'), { recursive: true });
  copyFileSync(weights, backbone);
}

const addressOf = async (server) => (await server.says(/http:/)).match(/http:\S+/)[0];

async function openPage(own, ...flags) {
  const server = own.start('open', '--no-browser', ...flags);
  const address = await addressOf(server);
  const browser = await own.browser();
  const page = await browser.newPage({ viewport: SCREEN });
  await page.goto(address);
  return { server, address, browser, page };
}

async function seriesAreJudgedAsWholes(page) {
  await drop(page, 'h1', [join(folder, 'series')]);
  await shows(page, 'added', 'photos added', 'the series are added');
  await click(page, 'Train');
  await shows(page, 'phase', '% right', 'and trained on');
  const said = await page.locator('#phase').textContent();
  check(Number(said.match(/([\d.]+) % right/)[1]) < 80, `labels that mean nothing score near chance: ${said}`);
}

/** The pixels of a photo of fine stripes, as a guest's page reduces it in a browser that does not smooth. */
const reduceStripes = (guest, isScrambled) => guest.evaluate(async (isScrambled) => {
  const { reduced } = await import('/files/guest/reduce.js');
  const photo = new OffscreenCanvas(4000, 3000).getContext('2d');
  photo.fillStyle = 'white';
  photo.fillRect(0, 0, 4000, 3000);
  photo.fillStyle = 'black';
  for (let x = 0; x < 4000; x += 7) photo.fillRect(x, 0, 3, 3000);
  const file = new File([await photo.canvas.convertToBlob()], 'stripes.png');
  delete CanvasRenderingContext2D.prototype.imageSmoothingQuality;
  if (isScrambled) CanvasRenderingContext2D.prototype.getImageData = () => ({ data: crypto.getRandomValues(new Uint8Array(256)) });
  try {
    photo.drawImage(await createImageBitmap(await reduced(file)), 0, 0);
    return [...photo.getImageData(0, 100, 500, 1).data.filter((_, at) => at % 4 === 0)];
  } catch (error) {
    return error.message;
  }
}, isScrambled);

/** A phone types the projector's address, adds photos, of which two are in the wrong class, and tries the model. */
async function guestMeetsModel(page, browser, link) {
  await click(page, 'Projector');
  const typed = await page.locator('#poster-link').textContent();
  const phone = await browser.newPage({ viewport: PHONE, isMobile: true, hasTouch: true });
  await phone.goto(`http://${typed.toUpperCase()}`);
  check(phone.url() === link && typed.length < link.length - 15, `the short address ${typed} leads to the link`);
  await phone.locator('#name').fill('Table 2');
  await phone.keyboard.press('Enter');
  for (const [name, from] of [['emmet', 'ant'], ['bee', 'bee']]) {
    await phone.getByLabel(`Choose photos for ${name}`).setInputFiles([0, 1, 2, 3].map((at) => join(folder, `guest/${from}/${at}.jpg`)));
  }
  await shows(page, 'poster-count', '^3 people, 28 photos$', 'the projector counts people and photos');
  await shows(page, 'poster-classes', 'emmet bee', 'names the classes');
  await shows(page, 'poster-phase', '^Ready to train again$', 'drops the score of fewer photos');
  await until(page, 'and shows the photos as they come', () => document.querySelectorAll('#poster-photos img').length === 8);
  await accessible(page, 'light');
  await page.screenshot({ path: join(out, 'invitation-projector.png') });
  await page.getByRole('switch', { name: 'Show the photos' }).click();
  check(await page.locator('#poster-photos img').count() === 0, 'unless the host hides them');
  await click(page, 'Train now');
  await shows(page, 'phase', 'of 68 photos', 'the room trains again');
  const score = (await page.locator('#poster-phase').textContent()).match(/([\d.]+) % right/)[1];
  await click(page, 'Done');

  await shows(phone, 'score', `gets ${Math.round(score)} %`, 'the guest sees the score');
  await shows(phone, 'missed-photos', 'bee, seen as emmet', 'and its photos that were missed');
  const photo = join(folder, 'mine/bee/20.jpg');
  await phone.locator('#try').setInputFiles(photo);
  const [said] = await host.run('predict', join(host.home, '.local/share/ffp2p/projects/signs/model.safetensors'), photo);
  await shows(phone, 'answer', `^${said.split(': ').at(-1)} sure`, `the phone answers as predict does: ${said}`);
  await phone.locator('#missed-title').click();
  await accessible(phone, 'light');
  await picture(phone, join(out, 'invitation-phone.png'), PHONE);
  await page.getByRole('switch', { name: 'Guests can try the model' }).click();
  await phone.locator('#model').waitFor({ state: 'hidden' });
  const status = await phone.evaluate(async (link) => (await fetch(`${link.split('#')[0]}/predict`, { method: 'POST', body: 'x' })).text(), link);
  check(status.includes('switched trying off'), 'the host can switch that off');
  return phone;
}

/** A host stays for a moment after the end of its invitation, so that every member can read of it. */
async function networkEmpties(code) {
  put('code', code);
  const deadline = AbortSignal.timeout(FAREWELL_PATIENCE);
  while (!deadline.aborted) {
    const runs = machine.start('runs', '--json', '--secret=code');
    await runs.ended;
    if (!runs.lines.some((line) => /"event":"(run|invitation)"/.test(line))) return true;
  }
  return false;
}

await main(async () => {
  mkdirSync(out, { recursive: true });
  deal();
  const listen = `--listen=${host.address}:0`;
  const { server, address, browser, page } = await openPage(host, listen);
  await seriesAreJudgedAsWholes(page);
  await page.goto(address);
  await drop(page, 'h1', [join(folder, 'signs')]);
  await shows(page, 'added', 'photos added', 'the host has its photos');
  await click(page, 'Invite others');
  await page.locator('#invitation').waitFor();
  const link = await page.locator('#invite-link').textContent();
  const guest = await browser.newPage();
  check(await guest.goto('http://127.0.0.1:4480/').then(() => false, () => true), 'guests are served only where --listen says');

  const named = await browser.newPage();
  await named.goto(link.split('#')[0]);
  await named.locator('#name').fill('Table 1');
  await named.keyboard.press('Enter');
  await shows(named, 'about', 'as Table 1', 'a link works without its fragment too');
  const shades = await reduceStripes(named, false);
  check(Math.max(...shades) - Math.min(...shades) < 110, `fine stripes become grey: ${Math.min(...shades)} to ${Math.max(...shades)}`);
  check((await reduceStripes(named, true)).includes('fingerprinting'), 'and a scrambled canvas is refused');

  const other = await openPage(machine);
  const secret = await page.locator('#invite-secret').textContent();
  await other.page.getByLabel('Code', { exact: true }).fill(secret);
  await click(other.page, 'Enter');
  await shows(other.page, 'runs', 'teacher invites you', 'the code shows the invitation');
  const runs = await other.page.evaluate(async (secret) => (await import('/home/api.js')).ask('', 'runs', { secret }), secret);
  const ended = '0'.repeat(16) + runs.find((it) => it.kind === 'invitation').run.slice(16);
  await other.page.route('**/do?*', (route) => {
    const request = route.request().postDataJSON();
    if (!request.runs?.secret || other.hasListed) return route.continue();
    // The first list has an invitation of the same project that has ended since.
    other.hasListed = true;
    return route.fulfill({ json: [{ kind: 'invitation', name: 'signs', host: 'teacher', run: ended, words: '' }] });
  });
  await click(other.page, 'Look again');
  await other.page.getByRole('button', { name: /Join with my photos/ }).click({ timeout: PATIENCE });
  await other.page.locator('#joined').waitFor({ timeout: PATIENCE });
  await drop(other.page, 'h1', [join(folder, 'mine')]);
  await shows(page, 'contributors', 'pc-02: 10 ant.*10 bee', 'the photos of the machine arrive');
  const name = page.locator('#classes input[type=text], #classes input:not([type])').first();
  await name.fill('emmet');
  await name.press('Enter');
  await shows(other.page, 'joined-words', '10 emmet', 'its folder follows a renamed class');
  await click(page, 'Train');
  await shows(page, 'phase', 'of 60 photos', 'the room trains on all photos');
  const score = (await page.locator('#phase').textContent()).match(/[\d.]+ % right/)[0];
  await shows(other.page, 'phase', `teacher: ${score} .*60 photos of 2 contributors.* of 20 right`, 'the machine shows the room’s score and its own');
  const wrong = 20 - Number((await other.page.locator('#phase').textContent()).match(/(\d+) of 20 right/)[1]);
  check(wrong > 0 && await other.page.locator('#classes .mark').count() === wrong, `and marks its ${wrong} missed photos`);
  await other.page.screenshot({ path: join(out, 'invitation-marks.png') });
  const phone = await guestMeetsModel(page, browser, link);
  await page.screenshot({ path: join(out, 'invitation-host.png'), fullPage: true });
  const latest = (await page.locator('#phase').textContent()).match(/[\d.]+ % right/)[0];
  await shows(other.page, 'phase', `teacher: ${latest} .*68 photos`, 'the machine has the second model too');
  await other.page.locator('#classes .mark').first().click();
  await other.page.locator('#relabel').getByRole('button', { name: /^Move to/ }).first().click();
  await shows(page, 'contributors', 'pc-02: (9|11) \\w+\\D+(11|9) ', 'a label that is mended there reaches the host');

  server.kill();
  await server.ended;
  await page.locator('#lost').waitFor();
  const restarted = await addressOf(host.start('open', '--no-browser', listen));
  await page.locator('#restarted').waitFor();
  check(await page.locator('#lost').isHidden(), 'the old tab no longer says that nothing is shared');
  await page.goto(`${restarted}#signs`);
  await shows(page, 'invite-link', `^${link}$`, 'the invitation outlives a restart, with its link');
  await phone.reload();
  await shows(phone, 'standing', 'Your 8 photos have arrived', 'the guest is still known');
  await until(page, 'and the machine comes back by itself', () => /pc-02(?![^]*?not connected)/.test(document.getElementById('contributors').textContent));

  await click(page, 'End the invitation');
  await shows(page, 'exposure', '^Private$', 'the end of the invitation ends the sharing');
  await other.page.locator('#joined').waitFor({ state: 'hidden', timeout: PATIENCE });
  await shows(other.page, 'phase', `teacher: ${latest}`, 'the machine keeps that score');
  await picture(other.page, join(out, 'invitation-contributor.png'), SCREEN);
  const { models: listed } = await other.page.evaluate(async () => (await import('/home/api.js')).ask('', 'overview'));
  check(new Set(listed.map((it) => it.run)).size === listed.length, 'lists that model once');
  check(await networkEmpties(secret), 'and finds nothing on the network');

  await host.run('projects', 'add', 'tuned', 'mine');
  const tuned = join(host.home, '.local/share/ffp2p/projects/tuned');
  await host.run('join', '--new', '--exit-when-done', '--tune', '--image-size=32', '--epochs=1', `--data=folder:${tuned}/photos`, `--out=${tuned}/model.safetensors`);
  const models = () => readdirSync(join(backbone, '..')).join();
  const before = models();
  await host.run('projects', 'rm', 'tuned');
  check(!existsSync(tuned) && models() === before, `deleting a tuned project keeps the pretrained network: ${before}`);
  await Promise.all([browser.close(), other.browser.close()]);
  process.exit(0);
});
