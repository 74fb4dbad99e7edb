// The pages on `muster up --demo`, for an administrator and for a member of a team.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { suite } from '../../harness/suite.js';
import { NARROW, WIDE, atBothWidths, cutTexts, rowsOf, shows, showsColumn } from '../../harness/tab.js';
import { DEMO_OBJECTS, DEMO_OBJECTS_OF_OTHERS, PAGES, recentCosts } from '../../harness/views.js';
import { eventually } from '../../harness/wait.js';

const demo = suite(['--demo', '--controllers=1']);

const dollars = (text) => Number(text.replace(/[<$,]/g, ''));

/** Asserts that an amount is shown to the cent. */
function assertAmount(shown, exact) {
  assert.ok(Math.abs(dollars(shown) - Number(exact)) <= (shown.startsWith('<') ? 0.01 : 0.00501), `${shown} is not ${exact}`);
}

async function assertInWindow(locator) {
  const box = await locator.boundingBox();
  const { width, height } = locator.page().viewportSize();
  assert.ok(box.y >= 0 && box.y + box.height <= height && box.x + box.width <= width, `${locator}: ${JSON.stringify(box)}`);
}

test('the first load is small, and leaves no code in the address', async (t) => {
  const tab = await demo.logIn(t);
  await shows(tab.main, 'Simulated GPUs');
  const bytes = await tab.transferredBytes();
  t.diagnostic(`${bytes} bytes`);
  assert.ok(bytes > 20_000 && bytes <= 150_000, `${bytes} bytes`);
  assert.doesNotMatch(tab.page.url(), /code/);
  assert.equal(await tab.page.evaluate(() => document.cookie), '');
});

test("members' names and GPU types are not cut", async (t) => {
  const tab = await demo.logIn(t);
  for (const page of ['overview', 'fleet', 'jobs']) {
    await tab.visit(PAGES[page]);
    const names = tab.main.locator('.tile :is(strong, .muted > span), .jobs td:has(a[href*="cluster="])');
    await shows(names, 'sim-berlin-2');
    await atBothWidths(tab, `demo-${page}`, async () => assert.deepEqual(await cutTexts(names), []));
  }
});

test('the overview names what needs attention, each with its next step', async (t) => {
  const tab = await demo.logIn(t);
  await shows(tab.panel('GPUs'), /Busy\s*[1-9][^]*Idle\s*[1-9][^]*Free\s*[1-9]/);
  await shows(tab.panel('Next in line'), 'pretrain-70b');
  await shows(tab.panel('Idle money'), 'debug-session');
  const { attention } = await tab.api('/muster/v1/overview');
  const never = attention.find(({ reason }) => reason === 'NeverStarts');
  const item = tab.panel('Needs attention').getByRole('listitem').filter({ hasText: 'try-new-gpus' });
  await shows(item, never.nextStep.replaceAll('`', '').slice(1));
  await item.getByRole('link').first().click();
  await shows(tab.main.locator('h1'), 'try-new-gpus');
});

test('quality 1: a job opens with its state and reason, without scrolling', async (t) => {
  const tab = await demo.logIn(t);
  const headline = tab.main.locator('.headline');
  for (const viewport of [WIDE, NARROW]) {
    await tab.page.setViewportSize(viewport);
    await tab.visit('#/jobs/language/pretrain-70b');
    await shows(headline, /needs 48 .*ClusterQueue language/);
    await assertInWindow(headline);
    await tab.visit('#/jobs/vision/segment-3d');
    await shows(headline, /^Running .*sim-berlin.*\$\d/);
    await assertInWindow(headline);
  }
});

test('quality 4: two keys lead to any object by its name', async (t) => {
  const tab = await demo.logIn(t);
  const targets = {
    'finetune-chat': '#/jobs/language/finetune-chat?kind=JobSet',
    'sim-gcp': '#/fleet/members/sim-gcp',
    speech: '#/queues?queue=speech',
  };
  for (const [name, hash] of Object.entries(targets)) {
    await tab.page.keyboard.press('/');
    await tab.dialog.waitFor();
    await tab.page.keyboard.type(name);
    await tab.page.keyboard.press('Enter');
    await eventually(() => assert.equal(tab.hash, hash));
    await tab.dialog.waitFor({ state: 'detached' });
  }
  await tab.page.keyboard.type('gc');
  await shows(tab.main.locator('h1'), 'Costs');
  await tab.page.keyboard.press('/');
  await tab.dialog.getByRole('combobox').fill('train');
  await shows(tab.dialog, 'train-detector');
  await tab.checkAccessibility();
});

test('quality 5: a click on "borrowed" shows from whom and since when', async (t) => {
  const tab = await demo.logIn(t);
  await tab.visit('#/queues');
  const quota = tab.panel('Quota');
  const language = quota.getByRole('row').filter({ has: tab.page.getByRole('link', { name: 'language', exact: true }) });
  await language.getByRole('img', { name: /48 own, in use, \d+ borrowed/ }).waitFor();
  await language.getByTitle('Show from whom').click();
  await shows(quota.getByRole('status'), /language borrows \d+ from \w+.*, since \d{4}-\d\d-\d\d \d\d:\d\d/);
  await shows(tab.panel('Waiting order'), /pretrain-70b[^]*distill-small/);
});

test('quality 6: the fleet leads down to GPUs, whose states differ without colour', async (t) => {
  const tab = await demo.logIn(t);
  await tab.visit('#/fleet');
  await shows(tab.panel('Locations'), /aws \/ us-east-1[^]*onprem \/ berlin/);
  await shows(tab.panel('Conditions'), /maintenance/);
  await shows(tab.panel('Faults'), 'sim-paris-2');
  await shows(tab.panel('Datasets'), 'vision/scans');
  const patterns = await tab.panel('Locations').locator('.legend').evaluate((legend) => {
    const sample = legend.querySelector('i').cloneNode();
    legend.firstChild.append(sample);
    const found = ['busy', 'idle', 'reserved', 'fragmented', 'free', 'unreachable'].map((state) => {
      sample.className = `fill-${state}`;
      const { backgroundImage, backgroundSize, borderStyle, boxShadow } = getComputedStyle(sample);
      return `${backgroundImage} ${backgroundSize} ${borderStyle} ${boxShadow}`.replace(/(rgba?|color|oklch)\([^)]*\)/g, '');
    });
    sample.remove();
    return found;
  });
  assert.equal(new Set(patterns).size, patterns.length, patterns.join('\n'));

  const { clusters } = await tab.api('/muster/v1/namespaces/vision/jobs/segment-3d');
  await tab.panel('Locations').getByRole('link', { name: clusters[0] }).click();
  const gpus = tab.panel('Nodes').getByRole('link', { name: /^GPU \d.*segment-3d/ });
  await eventually(async () => assert.equal(await gpus.count(), 4));
  await gpus.first().click();
  await shows(tab.panel('GPU use'), /\d+% active/);
});

test('quality 8: the timeline of a job equals its Runs and events', async (t) => {
  const vision = demo.hub.researcher('vision');
  const tab = await demo.logIn(t, vision);
  await tab.visit(DEMO_OBJECTS['job-running']);
  await eventually(async () => {
    const { items } = await vision.json('get runs');
    const runs = items.filter((run) => run.spec.job === 'train-detector').sort((a, b) => a.spec.epoch - b.spec.epoch);
    const rows = await rowsOf(tab.panel('Attempts'));
    assert.equal(new Set(runs.map((run) => run.spec.cluster)).size, 2);
    assert.deepEqual(rows.map((row) => row.Cluster), runs.map((run) => run.spec.cluster));
    assert.deepEqual(rows.map((row) => row.Outcome.split(' ')[0]), runs.map((run) => run.status.phase));
    const [{ status: stopped }] = runs;
    assert.equal(parseInt(rows[0]['Lost work']) || 0, stopped.lostGpuSeconds);
    assertAmount(rows[0].Cost, stopped.cost.reduce((sum, line) => sum + Number(line.amount), 0));
    const { events } = await vision.json('events job/train-detector');
    const shown = await rowsOf(tab.panel('Events'));
    // The page makes a sentence of each message.
    const plain = (message) => message.toLowerCase().replace(/\.$/, '');
    assert.deepEqual(shown.map((row) => plain(row.Message)).reverse(), events.map((event) => plain(event.message)));
  });
});

test('an array shows a grid of its indexes', async (t) => {
  const tab = await demo.logIn(t, demo.hub.researcher('vision'));
  await tab.visit(DEMO_OBJECTS['job-array']);
  assert.equal(await tab.panel('Indexes').getByTitle(/^Index \d+: /).count(), 600);
  await tab.panel('Indexes').getByRole('link', { name: /running/ }).first().click();
  await eventually(() => assert.match(tab.hash, /pod=embed-images-\d/));
});

test('quality 9: a total opens into jobs, and equals the ledger', async (t) => {
  const tab = await demo.logIn(t);
  await tab.visit(recentCosts());
  await shows(tab.panel('Budgets'), /Runs out \d{4}-\d\d-\d\d|Lasts the month/);
  const spending = tab.panel('Spending');
  const total = async () => Number((await demo.hub.admin.json('cost')).rows.find(({ name }) => name === 'language').total);
  // Running jobs go on spending, so the page's sum lies between two sums of the ledger.
  const earlier = await total();
  await spending.getByRole('link', { name: 'language', exact: true }).click();
  await shows(spending, 'language/pretrain-13b');
  await eventually(async () => {
    const rows = await rowsOf(spending);
    const sum = rows.reduce((all, row) => all + dollars(row.Total), 0);
    const rounding = rows.length * 0.01;
    assert.ok(earlier - rounding <= sum && sum <= (await total()) + rounding, `${sum} after ${earlier}`);
    assert.equal(await spending.locator('tbody a[href^="#/jobs/language/"]').count(), rows.length);
  });
  await spending.getByRole('link', { name: 'language/pretrain-13b' }).click();
  await shows(tab.panel('Cost'), /Compute[^]*\$\d/);
});

test('quality 12: a link shows another person the same rows, less those of other teams', async (t) => {
  const admin = await demo.logIn(t);
  await admin.visit('#/jobs');
  await admin.main.getByRole('searchbox', { name: 'Filter by name' }).fill('train-');
  await eventually(() => assert.match(admin.hash, /search=train-/));
  await admin.main.getByRole('navigation', { name: 'States' }).getByRole('link', { name: 'Running' }).click();
  await admin.main.getByRole('link', { name: 'Name', exact: true }).click();
  await showsColumn(admin.panel('Jobs'), 'Name', ['pretrain-13b', 'train-detector', 'train-recognizer']);

  const member = await demo.logIn(t, demo.hub.researcher('vision'));
  await member.visit(admin.hash);
  await showsColumn(member.panel('Jobs'), 'Name', ['train-detector']);
  assert.equal(await member.main.getByRole('searchbox', { name: 'Filter by name' }).inputValue(), 'train-');
  await member.visit('#/jobs?user=vision-ci');
  await shows(member.main.getByRole('status'), /Filtered by\s*user: vision-ci/);
});

/** Checks views in two of the four combinations of width and scheme. The two users together cover all four. */
async function checkViews(tab, views, schemes) {
  for (const [index, viewport] of [WIDE, NARROW].entries()) {
    await tab.page.setViewportSize(viewport);
    await tab.page.emulateMedia({ colorScheme: schemes[index] });
    for (const hash of views) {
      await tab.visit(hash);
      assert.doesNotMatch(await tab.main.innerText(), /undefined|NaN|\[object|cannot be shown|You may not|refused the request/, hash);
      await tab.checkAccessibility();
    }
  }
}

test('every page is accessible to an administrator', async (t) => {
  const tab = await demo.logIn(t);
  await checkViews(tab, Object.values({ ...PAGES, ...DEMO_OBJECTS, ...DEMO_OBJECTS_OF_OTHERS }), ['light', 'dark']);
});

test("every page of a team's member is accessible, and names no job of another team", async (t) => {
  const tab = await demo.logIn(t, demo.hub.researcher('vision'));
  const offered = await tab.navigation.getByRole('link').evaluateAll((links) => links.map((link) => link.hash));
  assert.ok(offered.includes(PAGES.jobs), offered.join());
  const answers = [];
  tab.page.on('response', (response) => {
    if (response.url().includes('/muster/v1/')) answers.push(response.text().catch(() => ''));
  });
  await checkViews(tab, [...offered, PAGES.submit, ...Object.values(DEMO_OBJECTS)], ['dark', 'light']);
  const received = (await Promise.all(answers)).join('\n');
  assert.ok(received.includes('train-detector'));
  assert.equal(/.{0,200}(pretrain-|reward-model|train-recognizer).{0,200}/.exec(received)?.[0], undefined);
});

test('the names of jobs stay whole in windows of all usual widths', async (t) => {
  const tab = await demo.logIn(t);
  await tab.visit('#/jobs');
  await shows(tab.main, 'train-large-batch');
  for (const width of [1024, 1119, 1120, 1280, 1300, 1366, 1440, 1560, 1920]) {
    await tab.page.setViewportSize({ width, height: 900 });
    const box = await tab.main.getByRole('columnheader', { name: 'Name' }).boundingBox();
    assert.ok(box.width >= 190, `${box.width} of ${width} pixels`);
  }
});

test('the demo has a model, a Service and a game day', async (t) => {
  const tab = await demo.logIn(t);
  for (const [page, text] of [['Models', 'production → 1'], ['Services', '1 of 1'], ['Game days', 'spot-outage']]) {
    await tab.page.getByRole('navigation').getByRole('link', { name: page }).click();
    await shows(tab.main, text);
  }
});
