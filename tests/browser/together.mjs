// A host, a guest with a phone and a machine with a folder teach one model, each with a third of the photos.
//
// node tests/browser/together.mjs FFP2P OUTDIR TAR-OF-HAND-SIGNS RESNET-WEIGHTS DINOV2-WEIGHTS
//
// Only the host has the pretrained networks. It needs root.

import { execFileSync } from 'node:child_process';
import { copyFileSync, mkdirSync, readFileSync, readdirSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';

import { PATIENCE, accessible, check, drop, main, picture, until } from './browser.mjs';
import { room } from './room.mjs';

const [SCREEN, PHONE] = [{ width: 1280, height: 800 }, { width: 390, height: 844 }];
/** The bytes of one photo in a delivery. */
const RECORD = 4040;
/** One photo of so many is used, because computing features takes most of the time. */
const THINNING = 3;
/** What a project gives a room with fewer than 1,000 photos. */
const EPOCHS = '20';

const [program, out, archive, weights, transformer] = process.argv.slice(2).map((path) => resolve(path));
const { folder, machines: [host, phone, machine] } = room(program, ['teacher', 'phone', 'pc-02']);
const project = join(host.home, '.local/share/ffp2p/projects/signs');

const filesIn = (path) => readdirSync(path, { recursive: true }).map((it) => join(path, it)).filter((it) => statSync(it).isFile()).sort();
const shows = (page, id, text, sentence) =>
  until(page, sentence, ([id, text]) => document.getElementById(id).textContent.includes(text), [id, text]);
const click = (page, name) => page.getByRole('button', { name, exact: true }).click({ timeout: PATIENCE });
const hashIn = (line) => JSON.parse(line).model;
const DONE = /"event":"done"/;

/** Consecutive photos are of the same hands, so each third has other people. */
function deal() {
  execFileSync('tar', ['xf', archive, '-C', folder]);
  filesIn(join(folder, 'train')).filter((_, at) => at % THINNING).forEach((file) => rmSync(file));
  const classes = readdirSync(join(folder, 'train'));
  for (const name of classes) {
    filesIn(join(folder, 'train', name)).forEach((file, at, all) => {
      const to = join(folder, ['signs', 'guest', 'mine'][Math.floor((3 * at) / all.length)], name);
      mkdirSync(to, { recursive: true });
      copyFileSync(file, join(to, `${at}.jpg`));
    });
  }
  mkdirSync(join(host.home, '.cache/ffp2p/models'), { recursive: true });
  copyFileSync(weights, join(host.home, '.cache/ffp2p/models/resnet18.safetensors'));
  copyFileSync(transformer, join(host.home, '.cache/ffp2p/models/dinov2.safetensors'));
  return classes;
}

async function photograph(page, name, size) {
  for (const scheme of ['dark', 'light']) {
    await accessible(page, scheme);
    await picture(page, join(out, `together-${name}-${scheme}.png`), size);
  }
}

async function invite(page) {
  await click(page, 'Invite others');
  await page.locator('#invitation').waitFor();
  return page.locator('#invite-link').textContent();
}

/** Makes a request from the guest's browser, and returns its status and text. `body` may be a number of bytes. */
const request = (guest, path, body) => guest.evaluate(async ([path, body]) => {
  const options = body === undefined ? {} : { method: 'POST', body: typeof body === 'number' ? new Uint8Array(body) : body };
  const response = await fetch(path, options);
  return [response.status, await response.text()];
}, [path, body]);

async function refusals(guest, link, ended, hostAddress) {
  const refuses = async (what, path, body, words) => {
    const [status, text] = await request(guest, path, body);
    check(status >= 400 && status < 500 && /^[^\n]+\n$/.test(text) && text.includes(words), `${what}: ${status} ${text.trim()}`);
  };
  const { key } = JSON.parse((await request(guest, `${link}/name`, '<b>second</b>'))[1]);
  const { classes, own } = JSON.parse((await request(guest, `${link}/state?key=${key}`))[1]);
  check(own.photos.length === 0, 'a second guest is shown none of the photos');
  const photo = await guest.locator('.photos img').first().getAttribute('data-photo');
  const adding = `${link}/photo?key=${key}&class=${encodeURIComponent(classes[0].id)}`;
  const token = new URL(hostAddress).searchParams.get('token');
  await refuses('an action of the host', `/do?token=${token}`, '{"project":"signs","change":{"remove":{}}}', 'guests can only');
  await refuses('a download', `${link}/download?project=signs&format=zip`, undefined, 'guests can only');
  await refuses('the photo of another', `${link}/thumbnail?key=${key}&photo=${photo}`, undefined, 'not one of your photos');
  await refuses('a photo of the host', `${link}/thumbnail?key=${key}&photo=1.jpg`, undefined, 'not one of your photos');
  await refuses('removing the photo of another', `${link}/remove?key=${key}&photo=${photo}`, '', 'not one of your photos');
  await refuses('no name', `${link}/remove?photo=${photo}`, '', 'give your name');
  await refuses('an ended link', ended, undefined, 'has ended');
  await refuses('a photo under an ended link', adding.replace(link, ended), 10, 'has ended');
  await refuses('a file that is no photo', adding, '<svg/>', 'neither a JPEG nor a PNG');
  await refuses('a large file', adding, 20 << 20, 'send a smaller one');
  await refuses('a long name', `${link}/name`, 'x'.repeat(41), '1 to 40');
  for (let number = 3; number <= 40; number++) await request(guest, `${link}/name`, `pupil ${number}`);
  await refuses('a name too many', `${link}/name`, 'one more', 'enough names');
  // A browser on a busy machine is too slow to use up its requests.
  const answers = phone.curl(`${new URL(link).origin}/x/[1-3000]`).split('\n');
  const refusal = answers.find((line) => line.includes('too much at once'));
  check(refusal, `a flood of requests: ${refusal}`);
}

async function accuracy(model) {
  const lines = await host.run('eval', model, '--data', 'folder:test', '--test-share', '1', '--json');
  return 100 * lines.filter((it) => it.startsWith('{')).map((it) => JSON.parse(it)).find((it) => 'softmax_accuracy' in it).softmax_accuracy;
}

/** The guest gives a name and its third, by taps alone. */
async function addAsGuest(guest, link, classes) {
  const sent = [];
  guest.on('request', (it) => sent.push(it.url(), it.postDataBuffer()?.toString('latin1') ?? ''));
  await guest.goto(link);
  await shows(guest, 'privacy', 'encrypted against listeners', 'the guest is told where its photos go');
  await photograph(guest, 'welcome', PHONE);
  await guest.getByLabel('Your name', { exact: true }).last().fill('Table 1');
  // A double tap.
  await guest.locator('#naming').evaluate((form) => [form.requestSubmit(), form.requestSubmit()]);
  for (const name of classes) await guest.getByLabel(`Choose photos for ${name}`).setInputFiles(filesIn(join(folder, 'guest', name)));
  const count = new Set(filesIn(join(folder, 'guest')).map((it) => readFileSync(it, 'hex'))).size;
  await shows(guest, 'standing', `Your ${count} photos have arrived`, 'the photos of the guest arrive');
  check(!sent.some((it) => /Table 1|JFIF|key=/.test(it)), 'no name, photo or key is sent in the clear');
  await guest.reload();
  await shows(guest, 'standing', `Your ${count} photos have arrived`, 'a reload keeps them its own');
  check(await guest.evaluate(() => document.documentElement.scrollWidth <= innerWidth), 'its page fits a phone');
  return count;
}

await main(async () => {
  mkdirSync(out, { recursive: true });
  const classes = deal();
  const server = host.start('open', '--no-browser');
  const address = (await server.says(/http:/)).match(/http:\S+/)[0];
  const browsers = await Promise.all([host.browser(), phone.browser()]);
  const page = await browsers[0].newPage({ viewport: SCREEN });
  const guest = await browsers[1].newPage({ viewport: PHONE, isMobile: true, hasTouch: true });
  await page.goto(address);
  await drop(page, 'h1', [join(folder, 'signs')]);
  await shows(page, 'added', 'photos added', 'the host has its third');
  check(await guest.goto(`http://${host.address}:4480/`).then(() => false, () => true), 'nothing listens for guests before an invitation');

  const ended = await invite(page);
  await click(page, 'End the invitation');
  await page.locator('#invitation').waitFor({ state: 'hidden' });
  const link = await invite(page);
  check(link !== ended && link.startsWith(`http://${host.address}:`), `a new invitation has a new link, ${link}`);
  const line = await page.locator('#invite-line').textContent();
  writeFileSync(join(folder, 'code'), await page.locator('#invite-secret').textContent());
  check(!(await machine.start('runs').says(/room/)).includes('signs'), 'without the code, ffp2p runs shows no invitation');
  check((await machine.run('runs', '--secret=code')).some((it) => it.includes(line.replace(' --secret', ''))), `with it, it shows ${line}`);
  const member = machine.start(...line.replace('MY-PHOTOS', 'mine').replace('--secret', '--secret=code').split(' ').slice(1), '--json');
  await member.says(/"stage":"features"/);
  const before = machine.sentBytes();
  await member.says(/arrived at teacher/);
  const [sent, mine] = [machine.sentBytes() - before, filesIn(join(folder, 'mine'))];
  const size = mine.reduce((sum, it) => sum + statSync(it).size, 0);
  check(sent < RECORD * mine.length + size / 4 && sent > RECORD * mine.length * 0.9, `the machine has sent ${sent} bytes for photos of ${size}`);
  const count = await addAsGuest(guest, link, classes);
  const remote = filesIn(join(project, 'photos')).filter((it) => it.endsWith('.features'));
  check(remote.length > 0.98 * mine.length && remote.every((it) => statSync(it).size < RECORD), 'the host has only their features');
  await shows(page, 'contributors', `pc-02: ${remote.length} photos`, 'the host sees the photos of the machine');
  await shows(page, 'contributors', `Table 1: ${count} photos`, 'and those of the guest');
  check(await page.locator('#contributors li').count() === 2, 'a double tap has made one guest');
  await refusals(guest, ...[link, ended].map((it) => it.split('#')[0]), address);
  await shows(page, 'contributors', '<b>second</b>', 'a name is text');

  await click(page, 'Train');
  const first = hashIn(await member.says(DONE));
  await page.locator('#unseen-score').waitFor({ timeout: PATIENCE });
  check(await page.locator('#score-rows tr').count() === 3, `three contributors have scores; ${await page.locator('#unseen-score').textContent()}`);
  check(JSON.parse(readFileSync(join(project, 'trained.json'))).model === first, 'the host and the machine have one model');
  await shows(guest, 'standing', 'was trained with all of them', 'and the guest is told');
  await photograph(page, 'host', SCREEN);
  await photograph(guest, 'guest', PHONE);
  await host.run('train', '--data', 'folder:train', '--store', 'none', '--out', 'all.safetensors');
  const [together, alone] = [await accuracy(join(project, 'model.safetensors')), await accuracy('all.safetensors')];
  check(together >= alone - 1, `the model gets ${together.toFixed(1)} %, and one from a single folder ${alone.toFixed(1)} %`);

  await guest.getByLabel(`Take a photo for ${classes[0]}`).setInputFiles(filesIn(join(folder, 'test', classes[0]))[0]);
  await shows(guest, 'standing', `trained with ${count} of them; the next training will include the rest`, 'a late photo is not said to be in the model');
  mkdirSync(join(folder, 'late', classes[1]), { recursive: true });
  filesIn(join(folder, 'test', classes[1])).slice(0, 5).forEach((file, at) => copyFileSync(file, join(folder, 'late', classes[1], `${at}.jpg`)));
  const late = phone.start('join', '--run', 'signs', '--data', 'folder:late', '--secret=code', '--json', '--exit-when-done');
  await late.says(/latest training was without them; they will be in the next/);
  check(!late.lines.some((it) => DONE.test(it)), 'nor is a late machine told "done"');
  await shows(page, 'contributors', 'phone: 5', 'the host sees it arrive');

  await page.locator('#train').click();
  await member.says(/"event":"ready"/, 2);
  server.kill();
  const hashes = [hashIn(await member.says(DONE, 2)), hashIn(await late.says(DONE))];
  check(JSON.parse(readFileSync(join(project, 'trained.json'))).model === first, 'the host was killed before it had the second model');
  const reference = await host.run('train', '--data', `folder:${join(project, 'photos')}`, '--epochs', EPOCHS, '--store', 'none', '--json');
  hashes.push(hashIn(reference.find((it) => DONE.test(it))));
  check(new Set(hashes).size === 1 && hashes[0] !== first, `the others finish it, with the bytes of one machine alone: ${hashes[0].slice(0, 8)}`);
  check(await late.ended === 0, 'and one that wanted only this model ends by itself');
  await Promise.all(browsers.map((it) => it.close()));
  process.exit(0);
});
