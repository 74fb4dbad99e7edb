// A job's files in the browser, at a hub replica and through `muster console`.

import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { suite } from '../../harness/suite.js';
import { Tab, shows, showsColumn } from '../../harness/tab.js';
import { eventually } from '../../harness/wait.js';

const SCRIPT = '<script>localStorage.setItem("ran", "yes")</script>';
const FILES = {
  'plot.svg': `<svg xmlns="http://www.w3.org/2000/svg" width="40" height="30">${SCRIPT}</svg>`,
  'report.html': `<!doctype html><h1>Report</h1>${SCRIPT}`,
  // It needs several packs, and begins and ends within one.
  'weights.bin': randomBytes(9 << 20),
  'ü +%#;.txt': 'line\n'.repeat(40_000),
};

const site = suite(['--controllers=1'], async ({ admin, folder }) => {
  const files = join(folder, 'files');
  mkdirSync(files);
  for (const [name, content] of Object.entries(FILES)) writeFileSync(join(files, name), content);
  const script = join(folder, 'write.sh');
  writeFileSync(script, `cd $MUSTER_OUTPUT; cp -r ${files} out; mkdir out.many; cd out.many; touch $(seq 100 300); exec sleep $1`);
  await admin.muster(`run -d --name running -- sh ${script} 600`);
  await admin.muster(`run -d --name ended -- sh ${script} 0`);
  await admin.muster('wait job/ended');
});

async function downloadBy(tab, act) {
  const [download] = await Promise.all([tab.page.waitForEvent('download'), act()]);
  return { name: download.suggestedFilename(), content: readFileSync(await download.path()), url: download.url() };
}

async function browse(tab, job) {
  await tab.visit(`#/jobs/default/${job}`);
  const files = tab.panel('Files');
  const open = (name) => files.getByRole('link', { name, exact: true }).click();
  const preview = files.getByRole('group', { name: 'Preview' });
  await open('out.many/');
  await open('Next');
  await showsColumn(files, 'Name', ['300']);
  await open('Top');
  await open('out/');
  await showsColumn(files, 'Name', Object.keys(FILES));
  for (const [name, text] of [['report.html', SCRIPT], ['weights.bin', 'binary'], ['ü +%#;.txt', 'The first 128 KiB of 195.3 KiB']]) {
    await open(name);
    await shows(preview, text);
  }
  await open('plot.svg');
  await eventually(async () => assert.equal(await preview.locator('img').evaluate((image) => image.naturalWidth), 40));
  const alone = await tab.context.newPage();
  await alone.goto(await preview.locator('img').getAttribute('src'));
  assert.equal(await alone.evaluate(() => origin), 'null');
  await alone.close();
  for (const [name, content] of Object.entries(FILES)) {
    const saved = await downloadBy(tab, () => files.getByLabel(`Download ${name}`).click());
    assert.equal(saved.name, name);
    assert.ok(saved.content.equals(Buffer.from(content)), name);
    if (!/html|svg/.test(name)) continue;
    // Opening the address, as from a colleague's message, also only saves the file.
    const opened = await downloadBy(tab, () => tab.page.evaluate((url) => location.assign(url), saved.url));
    if (job === 'ended') assert.equal(opened.name, name);
  }
  assert.equal(await tab.page.evaluate(() => localStorage.getItem('ran')), null);
}

test('stored and live files are previewed and saved through the proxy', async (t) => {
  const tab = await site.logIn(t);
  await browse(tab, 'ended');
  await browse(tab, 'running');
});

test('a replica serves no file as a page either', async (t) => {
  const [link] = /https:\S+/.exec(await site.hub.admin.muster('console --code'));
  const tab = site.keep(t, await Tab.open(site.browser, link));
  await tab.navigation.waitFor();
  await browse(tab, 'ended');
});

test('wrong names and other teams are refused', async (t) => {
  await site.hub.admin.muster('team add lab --member ada');
  const own = await site.logIn(t);
  const other = await site.logIn(t, await site.hub.addUser('ada', '-n lab'));
  const team = '/muster/v1/namespaces/default';
  const tree = `trees/${encodeURIComponent((await own.api(`${team}/jobs/ended/outputs`)).items[0].tree.name)}`;
  for (const [path, status] of [
    [`${tree}/file?path=out.many/100`, 200],
    [`${tree}/file`, 400],
    [`${tree}/file?path=out`, 404],
    [`${tree}/file?path=../out/plot.svg`, 404],
    [`${tree}/folder?path=out/plot.svg`, 404],
    ['jobs/ended/failures', 200],
    ['jobs/unknown/failures', 404],
  ]) {
    const answers = await Promise.all([own, other].map((tab) => tab.context.request.get(`${tab.origin}${team}/${path}`)));
    assert.deepEqual(answers.map((answer) => answer.status()), [status, 403], path);
  }
});
