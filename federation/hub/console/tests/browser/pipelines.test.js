// The pages of pipelines, on a hub whose members run real processes.

import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { suite } from '../../harness/suite.js';
import { NARROW, WIDE, atBothWidths, shows, showsColumn } from '../../harness/tab.js';

/** Returns a run whose tasks are shell scripts, each with the tasks that it follows. */
function run(name, scripts) {
  const each = (entry) => Object.fromEntries(Object.entries(scripts).map(([task, value]) => [task, entry(task, ...value)]));
  const tasks = each((task, _, ...after) => ({ componentRef: { name: task }, dependentTasks: after, cachingOptions: { enableCache: true } }));
  const pipeline = {
    schemaVersion: '2.1.0',
    pipelineInfo: { name: '<b>digits</b>' },
    root: { dag: { tasks } },
    components: each((task) => ({ executorLabel: task })),
    deploymentSpec: { executors: each((_, script) => ({ container: { image: 'busybox', command: ['sh', '-c', script] } })) },
  };
  return { apiVersion: 'muster.sh/v1alpha1', kind: 'PipelineRun', metadata: { name }, spec: { pipeline, cache: 'Tag' } };
}

const site = suite(['--controllers=1'], async ({ admin, folder }) => {
  await admin.apply(run('first', { prepare: ['true'] }));
  await admin.muster('wait pipelinerun/first');
  await admin.apply(run('second', {
    prepare: ['true'],
    baseline: ['echo 1', 'prepare'],
    train: [`[ -e ${folder}/fixed ] && exit; echo reading; echo KeyError: label; exit 3`, 'prepare'],
    compare: ['echo 2', 'baseline', 'train'],
  }));
  await admin.muster('team add lab --member ada');
});

test('the graph shows a cache hit, a failure and the step that did not run', async (t) => {
  const tab = await site.logIn(t);
  await tab.visit('#/pipelines');
  await showsColumn(tab.main, 'State', ['Failed', 'Succeeded']);
  await showsColumn(tab.main, 'Pipeline', ['<b>digits</b>', '<b>digits</b>']);
  await tab.main.getByRole('link', { name: 'default/second' }).click();
  await shows(tab.main, 'train has failed: its program exited with code 3');
  const node = (name) => tab.panel('Graph').getByRole('link', { name });
  await shows(node('prepare'), /Cached[^]*earlier run/);
  await shows(node('baseline'), /Succeeded[^]*\$0\.00 · \w+/);
  await shows(node('compare'), 'Not run');
  const [prepare, baseline, train, compare] = await Promise.all(['prepare', 'baseline', 'train', 'compare'].map((name) => node(name).boundingBox()));
  assert.ok(prepare.x < train.x && train.x === baseline.x && train.y !== baseline.y && train.x < compare.x);
  for (const viewport of [NARROW, WIDE]) {
    await tab.page.setViewportSize(viewport);
    await tab.checkAccessibility();
    assert.ok(await tab.page.evaluate(() => document.documentElement.scrollWidth <= innerWidth));
  }
  await node('train').click();
  await showsColumn(tab.panel('Steps'), 'Step', ['train']);
  await tab.panel('Steps').getByRole('link', { name: 'train' }).click();
  await shows(tab.main.locator('h1'), 'second-train-');
  await tab.visit('#/runs/details/default.first');
  await shows(node('prepare'), 'Succeeded');
});

test('another team sees no run', async (t) => {
  const tab = await site.logIn(t, await site.hub.addUser('ada', '-n lab'));
  await tab.visit('#/pipelines');
  await shows(tab.main, 'No runs yet');
  tab.expected.push(/status of 403/);
  await tab.visit('#/pipelines/default/first');
  await shows(tab.main, 'You may not see this');
});

test('a failed step shows its last lines, and its run is retried', async (t) => {
  const tab = await site.logIn(t);
  await tab.visit('#/pipelines/default/second');
  await shows(tab.panel('Failures'), /KeyError: label\s+1 step, exit code 3\s+train\s+reading/);
  await atBothWidths(tab, 'pipeline');
  writeFileSync(join(site.hub.folder, 'fixed'), '');
  await tab.button('Retry…').click();
  await tab.button('Retry').click();
  await showsColumn(tab.panel('Steps'), 'State', ['Cached', 'Cached', 'Succeeded', 'Succeeded']);
  assert.deepEqual((await tab.api('/muster/v1/actions?kind=PipelineRun&namespace=default&name=first')).actions, []);
});
