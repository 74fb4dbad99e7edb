// The pages of models and of the store, on a hub whose members run real processes.

import assert from 'node:assert/strict';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { job } from '../../harness/hub.js';
import { suite } from '../../harness/suite.js';
import { NARROW, WIDE, atBothWidths, shows, showsColumn } from '../../harness/tab.js';

const site = suite(['--controllers=1'], async ({ admin, folder }) => {
  const files = join(folder, 'files');
  mkdirSync(files);
  writeFileSync(join(files, 'part'), 'petals');
  await admin.muster(`dataset add flowers ${files}`);
  const annotations = { 'muster.sh/outputs': 'true', 'muster.sh/placement-spec': '{"datasets": ["flowers"]}' };
  await admin.apply(job('default/train', { script: 'echo 1 > $MUSTER_OUTPUT/weights', image: 'trainer:7', metadata: { annotations } }));
  for (const line of [
    'wait job/train',
    'model register iris --from job/train --metric accuracy=0.94',
    `model register iris --from ${files} --metric note=<b>bold</b>`,
    'model promote iris 1 --alias production',
    'model promote iris 2 --alias production',
    'model rollback iris --alias production',
    'team add lab --member ada',
  ]) await admin.muster(line);
});

test('a model leads from its alias to the job and the data that made it', async (t) => {
  const tab = await site.logIn(t);
  await tab.visit('#/models');
  await showsColumn(tab.main, 'Aliases', ['production → 1']);
  await tab.main.getByRole('link', { name: 'default/iris' }).click();
  await showsColumn(tab.panel('Versions'), 'Metrics', ['note <b>bold</b>', 'accuracy 0.94']);
  await showsColumn(tab.panel('History'), 'Action', ['rollback', 'promote', 'promote']);
  await shows(tab.panel('Lineage'), 'An uploaded folder');
  await tab.main.getByRole('link', { name: 'Version 1' }).click();
  await shows(tab.panel('Lineage'), /trainer:7[^]*flowers v1 sha256:/);
  for (const viewport of [NARROW, WIDE]) {
    await tab.page.setViewportSize(viewport);
    await tab.checkAccessibility();
    assert.ok(await tab.page.evaluate(() => document.documentElement.scrollWidth <= innerWidth));
  }
  await tab.panel('Lineage').getByRole('link', { name: 'train', exact: true }).click();
  await shows(tab.main.locator('h1'), 'train');
});

test('another team sees neither the model nor its lineage', async (t) => {
  const tab = await site.logIn(t, await site.hub.addUser('ada', '-n lab'));
  await tab.visit('#/models');
  await shows(tab.main, 'No models yet');
  tab.expected.push(/status of 403/);
  await tab.visit('#/models/default/iris');
  await shows(tab.main, 'You may not see this');
});

test('a version is promoted after a preview, unless its alias has moved meanwhile', async (t) => {
  const { admin } = site.hub;
  const tab = await site.logIn(t);
  await tab.visit('#/models/default/iris?version=1');
  await tab.button('Promote version 1…').waitFor();
  let release;
  const released = new Promise((resolve) => (release = resolve));
  await tab.page.route(/actions\?/, (route) => released.then(() => route.continue()));
  await tab.button('Promote version 1…').click();
  assert.ok(await tab.dialog.getByLabel('Alias').isDisabled(), 'the field waits for the alias of the preview');
  release();
  await tab.dialog.getByLabel('Alias').fill('staging');
  await shows(tab.dialog, 'The new alias iris@staging');
  await admin.muster('model promote iris 2 --alias staging');
  tab.expected.push(/status of 409/);
  await tab.button('Promote version 1').click();
  await tab.button('Preview again').click();
  await shows(tab.dialog, 'moves from version 2 to version 1');
  await atBothWidths(tab, 'promotion');
  const undo = await tab.dialog.locator('code').last().innerText();
  await tab.button('Promote version 1').click();
  await shows(tab.main, 'Version 1 has the alias staging');
  assert.match(await admin.muster(undo.replace('muster ', '')), /from version 1 to 2/);
  // The next test removes version 2.
  await admin.muster('model promote iris 1 --alias staging');
});

test('the store lists what uses the quota, and removes a dataset with its files', async (t) => {
  const tab = await site.logIn(t);
  await tab.visit('#/store?namespace=default');
  await shows(tab.main, /default uses .* of [\d.]+ [GT]iB/);
  await shows(tab.panel('Stored files'), 'job/train');
  await tab.checkAccessibility();
  await tab.main.getByRole('button', { name: 'Remove model/iris@1' }).click();
  await tab.page.getByRole('dialog').getByRole('button', { name: 'Remove' }).click();
  tab.expected.push(/status of 422/);
  await shows(tab.page.getByRole('dialog'), 'in use by the alias production');
  await tab.page.getByRole('button', { name: 'Close' }).click();

  await tab.main.getByRole('button', { name: 'Remove dataset/flowers' }).click();
  await shows(tab.page.getByRole('dialog'), 'Also deletes: model/iris@2, dataset/flowers');
  await tab.page.getByRole('dialog').getByRole('button', { name: 'Remove' }).click();
  await tab.main.getByRole('button', { name: 'Remove dataset/flowers' }).waitFor({ state: 'detached' });
  await shows(tab.panel('Stored files'), 'model/iris@1');
});

test('curves are drawn while a sweep runs, with its interruptions', async (t) => {
  const { admin, folder } = site.hub;
  const script = join(folder, 'sweep.sh');
  writeFileSync(script, `
    log() { echo "{\\"step\\": $1, \\"loss\\": $2, \\"<b>\\": NaN}" >> $MUSTER_OUTPUT/metrics.jsonl; }
    if [ $lr = 1 ] && mkdir ${folder}/failed; then log 1 9; log 7 8; exit 1; fi
    log 5 8.5; log 10 $lr
    until [ -e ${folder}/more ]; do sleep 0.1; done
    log 20 0.$lr; exec sleep 600`);
  await admin.muster(`run -d --name sweep --sweep lr=2,1 --retries 1 -- sh ${script}`);
  const tab = await site.logIn(t);
  await tab.visit('#/jobs/default/sweep');
  const curves = tab.panel('Curves');
  await showsColumn(curves, 'loss', ['1', '2']);
  await shows(curves, /1 lr=1\s+7\s/);
  assert.equal(await curves.locator('.stop').count(), 1);
  writeFileSync(join(folder, 'more'), '');
  await showsColumn(curves, 'loss', ['0.1', '0.2']);
  await tab.checkAccessibility();
  await shows(curves, 'No finite values');
  await showsColumn(curves, '<b>', ['NaN', 'NaN']);
});
