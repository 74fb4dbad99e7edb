// The morning after some experiments: origins, curves, comparisons and failures.

import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { copyFileSync, mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { job } from '../../harness/hub.js';
import { suite } from '../../harness/suite.js';
import { NARROW, atBothWidths, cutTexts, rowsOf, shows, showsColumn } from '../../harness/tab.js';
import { eventually } from '../../harness/wait.js';

const code = () => join(site.hub.folder, 'code');
const git = (line) => execFileSync('git', line.split(' '), { cwd: code(), encoding: 'utf8' }).trim();
const train = (name, lr, batch, flags = '--label study=single') => (
  site.hub.admin.muster(`run -d --name ${name} --workdir ${code()} ${flags} -- sh train.sh --lr ${lr} --batch ${batch}`));

function allEnded() {
  return eventually(async () => {
    const { items } = await site.hub.admin.json('get jobs');
    assert.ok(items.every(({ status }) => status.conditions?.some(({ type }) => ['Complete', 'Failed'].includes(type))));
  }, 500);
}

const site = suite(['--controllers=1'], async ({ admin, folder }) => {
  mkdirSync(code());
  copyFileSync(new URL('../../harness/train.sh', import.meta.url), join(code(), 'train.sh'));
  for (const line of ['init -q', 'add .', '-c user.name=Ada -c user.email=ada@example.org commit -qm Train']) git(line);
  writeFileSync(join(code(), 'notes'), 'not committed');
  writeFileSync(join(folder, 'secrets'), 'TOKEN=never-shown\n');
  await admin.muster(`dataset add flowers ${code()}`);
  await train('sweep', '{lr}', '{batch}', `--sweep lr=0.002,0.004,0.008,0.016 --sweep batch=16,64 --data flowers -e SEED=7 --env-file ${folder}/secrets`);
  await train('baseline', 0.005, 32);
  await train('faster', 0.02, 50);
  await train('slower', 0.001, 32, '--label study=single -e WARMUP=100');
  await train('large', 0.01, 512);
  await train('larger', 0.01, 1024);
  await train('limits', '{lr}', '{batch}', '--sweep lr=0,0.01 --sweep batch=8,2048');
  await allEnded();
});

test("a sweep's page has its origin, all runs, their indexes and a plain log", async (t) => {
  const tab = await site.logIn(t);
  await tab.visit('#/jobs/default/sweep?file=config.json');
  for (const text of ['sh train.sh --lr', 'batch=16,64', 'SEED=7', 'from secret/', 'flowers v1', `${git('rev-parse HEAD')} with uncommitted`]) {
    await shows(tab.panel('Origin'), text);
  }
  assert.doesNotMatch(await tab.main.innerText(), /never-shown/);
  await shows(tab.panel('Log').locator('pre'), /^Loading the data\n100%\n$/);
  await shows(tab.panel('Files'), '"lr": 0.002');
  await eventually(async () => assert.equal((await rowsOf(tab.panel('Curves'))).length, 8));
  assert.match((await rowsOf(tab.panel('Attempts'))).map((row) => row.Index).join('\n'), /^0.*(\n\d.*)*$/);
  await atBothWidths(tab, 'sweep');
  await tab.panel('Files').getByLabel('Files of').selectOption('Code');
  await showsColumn(tab.panel('Files'), 'Name', ['notes', 'train.sh']);
  await tab.page.setViewportSize(NARROW);
  await tab.checkAccessibility();
});

test('the list shows and sorts metrics, and leads to a comparison', async (t) => {
  const tab = await site.logIn(t);
  await tab.visit('#/jobs');
  await tab.button('Metrics…').click();
  for (const name of ['eval_loss', 'accuracy']) await tab.dialog.getByLabel(name).check();
  await tab.button('Close').click();
  await tab.main.getByRole('link', { name: 'eval_loss' }).click();
  await showsColumn(tab.panel('Jobs'), 'eval_loss', ['#7 0.015625', '0.02', '0.046747', '#2 0.1251', '0.87737', '–', '–']);
  for (const name of ['baseline', 'faster', 'slower']) await tab.main.getByLabel(`Select ${name}`).check();
  await atBothWidths(tab, 'jobs-metrics', () => shows(tab.panel('Jobs'), /User[^]*Duration/));
  await tab.main.getByRole('link', { name: 'Compare 3' }).click();
  const differences = tab.panel('Differences');
  await showsColumn(differences, '--lr', ['0.02', '0.005', '0.001']);
  await showsColumn(differences, '$WARMUP', ['–', '–', '100']);
  await shows(differences, '3 differing values');
  await atBothWidths(tab, 'comparison', () => shows(tab.panel('Curves'), 'slower'));
});

test('curves have round ticks, smoothing, a log scale and values under the pointer', async (t) => {
  const tab = await site.logIn(t);
  await tab.visit('#/compare?ids=Job/default/baseline,Job/default/sweep');
  const plot = tab.main.getByRole('group', { name: 'eval_loss by step' });
  await shows(plot.locator('.tick.y'), /^0\n0.5\n1\n1.5\n2\n2.5$/);
  await shows(plot.locator('.tick.x'), /^0\n200\n400\n600\n800\n1K$/);
  await tab.main.getByLabel('Log scale').check();
  await tab.main.getByLabel('Smoothing').fill('0.8');
  await tab.page.reload();
  await shows(plot.locator('.tick.y'), /^0.01\n0.02\n0.05\n0.1\n/);
  await shows(tab.panel('Differences'), /sweep:7[^]*?\s0.016\s+64\s/);
  await tab.page.emulateMedia({ colorScheme: 'dark' });
  await atBothWidths(tab, 'pointer-dark', async () => {
    await plot.hover();
    await shows(plot.getByRole('status'), /Step 500[^]*baseline\s+0.2200\d\s+0.5\d+/);
  });
});

test('equal failures are grouped wherever jobs are listed', async (t) => {
  // Only its member has the log of a job without outputs.
  await site.hub.admin.apply(job('default/plain', { script: 'echo no such file; exit 2' }));
  await allEnded();
  const tab = await site.logIn(t);
  await tab.visit('#/jobs?sort=-duration');
  const seconds = (await rowsOf(tab.panel('Jobs'))).map((row) => parseInt(row.Duration));
  assert.deepEqual(seconds, seconds.toSorted((a, b) => b - a));
  await shows(tab.panel('Jobs'), 'allocate 512 MiB · like 2 other jobs');
  await tab.panel('Jobs').locator('summary', { hasText: '512 MiB' }).click();
  await shows(tab.panel('Jobs'), 'line 41, in step');
  await shows(tab.panel('Failures'), /no such file\s+1 job, exit code 2/);
  await atBothWidths(tab, 'jobs-failures');
  await tab.visit('#/overview');
  await shows(tab.panel('Needs attention'), /3 failed jobs, exit code 1[^]*Traceback[^]*<b>positive/);
  const names = tab.main.locator('.tile :is(strong, .muted > span)');
  await shows(names, '16 × A100, 16 × H100');
  await atBothWidths(tab, 'overview-failures', async () => assert.deepEqual(await cutTexts(names), []));
  await tab.visit('#/jobs/default/limits');
  await shows(tab.panel('Failures'), /2 pods, exit code 1\s+1 lr=0 batch=2048; 3 lr=0.01 batch=2048/);
  await atBothWidths(tab, 'sweep-failures');
  await site.hub.admin.muster('delete job large');
  const { groups } = await tab.api('/muster/v1/namespaces/default/jobs/large/failures');
  assert.match(groups[0].summary, /512 MiB$/);
});

test('a pod that the hub has stopped is no failure', async (t) => {
  await site.hub.admin.apply(job('default/paused'));
  t.after(() => site.hub.admin.muster('delete job paused'));
  const tab = await site.logIn(t);
  const path = '/muster/v1/namespaces/default/jobs/paused';
  await eventually(async () => assert.equal((await tab.api(path)).pods[0].phase, 'Running'));
  await tab.visit('#/jobs/default/paused');
  await tab.button('Suspend…').click();
  await tab.button('Suspend').click();
  await eventually(async () => {
    const { runs, pods } = await tab.api(path);
    assert.deepEqual([runs[0].phase, pods[0].phase], ['Stopped', 'Failed']);
  });
  assert.deepEqual((await tab.api(`${path}/failures`)).groups, []);
});

test('fifty jobs are compared', async (t) => {
  for (let run = 1; run <= 50; run++) await train(`trial-${run}`, run / 2500, 8 << (run % 4), '--label study=fifty');
  await allEnded();
  const tab = await site.logIn(t);
  await tab.page.setViewportSize({ width: 1920, height: 1080 });
  const times = [];
  for (let round = 0; round < 5; round++) {
    await tab.visit('#/jobs?labels=study%3Dfifty');
    await tab.main.getByLabel('Select all').check();
    times.push(await tab.main.getByRole('link', { name: 'Compare 50' }).evaluate(async (link) => {
      const start = performance.now();
      const frame = () => new Promise(requestAnimationFrame);
      link.click();
      while (document.querySelectorAll('.plot path').length < 200 && performance.now() - start < 60_000) await frame();
      await frame().then(frame);
      return Math.round(performance.now() - start);
    }));
    assert.equal(await tab.main.locator('.plot path').count(), 200);
    await shows(tab.panel('Differences'), '50 runs, 2 differing values');
  }
  t.diagnostic(`four charts of 50 curves were on screen after ${times.join(', ')} ms`);
  await atBothWidths(tab, 'comparison-50', () => tab.main.locator('.plot').first().hover());
});
