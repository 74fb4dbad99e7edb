// Hostile text, huge logs, lost replicas, ended sessions, dead links and other origins, with real processes as pods.

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { test } from 'node:test';
import { job } from '../../harness/hub.js';
import { suite } from '../../harness/suite.js';
import { Tab, shows, showsColumn } from '../../harness/tab.js';
import { PAGES } from '../../harness/views.js';
import { eventually } from '../../harness/wait.js';

const MARKUP = '<img/src=x/onerror=alert(1)><script>alert(2)</script>';
const UNAUTHORIZED = /status of 401/;
const UNAVAILABLE = /status of 50[234]|net::ERR_/;

let ada;
const site = suite([], async (hub) => {
  await hub.admin.muster('team add lab --member ada');
  ada = await hub.addUser('ada', '-n lab');
  await hub.admin.apply(job('default/private'), job('lab/talker', { script: 'while :; do echo tick $((n += 1)); sleep 0.2; done' }));
});

const log = (tab) => tab.panel('Log').locator('pre');

/** Logs in at a replica itself, with a one-time code. */
async function logInAt(t, replica, user = site.hub.admin) {
  const link = new URL(await user.muster('console --code'));
  const tab = site.keep(t, await Tab.open(site.browser, `${replica.addresses.api}/${link.hash}`));
  await tab.navigation.waitFor();
  return tab;
}

test('quality 11: a failed job shows its last lines and its events without a click', async (t) => {
  await ada.apply(job('lab/crash', { script: 'seq 2000; echo out of memory >&2; exit 3' }));
  const tab = await site.logIn(t, ada);
  await eventually(async () => assert.equal((await tab.api('/muster/v1/namespaces/lab/jobs/crash')).state, 'Failed'));
  await tab.visit('#/jobs/lab/crash');
  await shows(log(tab), /\n2000\n/);
  await shows(log(tab), 'out of memory');
  await shows(tab.panel('Events'), 'Placed');
  const { bottom, hidden } = await log(tab).evaluate((element) => ({
    bottom: element.getBoundingClientRect().bottom,
    hidden: element.scrollHeight - element.scrollTop - element.clientHeight,
  }));
  assert.ok(bottom <= tab.page.viewportSize().height && hidden < 2, `the log ends at ${bottom}, with ${hidden} pixels hidden`);
});

test('HTML, scripts and terminal codes stay text', async (t) => {
  const author = await site.hub.addUser(MARKUP.replaceAll('/', '_'), '--token --group lab -n lab');
  const script = `printf '%s\\033[31mred\\033]0;title\\007\\n' '${MARKUP}'; exit 1`;
  // An event repeats the name of the image.
  await author.apply(job('lab/hostile', { script, image: `${MARKUP}\x1b[2J\u202e` }));
  await site.hub.admin.apply({
    apiVersion: 'v1', kind: 'Event', metadata: { namespace: 'lab', name: 'note' },
    involvedObject: { kind: 'Job', namespace: 'lab', name: 'hostile' }, reason: 'Note\x1b[1m', message: `Applied ${MARKUP}`,
  });
  const tab = await site.logIn(t, author);
  tab.expected.push(/status of 4(00|04|22)/);
  async function assertText(text) {
    await shows(tab.main, text);
    assert.equal(await tab.page.locator('body :is(script, img[src^=x])').count(), 0);
    const hidden = [...(await tab.page.locator('body').textContent())].filter((character) => '\x07\x1b\u202e'.includes(character));
    assert.deepEqual(hidden, [], tab.hash);
  }
  await tab.visit('#/jobs/lab/hostile');
  await assertText(`Applied ${MARKUP}`);
  await shows(tab.panel('Log'), `${MARKUP}red\n`);
  await assertText(`${MARKUP}\\x1b[2J`);
  for (const hash of [PAGES.jobs, PAGES.audit, '#/costs?by=user']) {
    await tab.visit(hash);
    await assertText(MARKUP.replaceAll('/', '_'));
  }
  // The API refuses such names and labels, but they appear in its refusals, and anybody can put them into a link.
  const encoded = encodeURIComponent(`${MARKUP}\x1b`);
  for (const hash of [`#/jobs/lab/${encoded}`, `#/jobs?cluster=${encoded}`, `#/fleet/members/${encoded}`]) {
    await tab.visit(hash);
    await assertText(`${MARKUP}\\x1b`);
  }
  await tab.visit('#/submit');
  const labelled = job('lab/labelled', { metadata: { labels: { project: MARKUP } } });
  await tab.main.getByRole('textbox', { name: 'YAML' }).fill(JSON.stringify(labelled));
  await tab.button('Show the plan').click();
  await assertText(MARKUP);
});

test('a log of 1 GB leaves the tab small, and shows its end', async (t) => {
  const start = join(site.hub.folder, 'start');
  const flood = `yes ${'0123456789'.repeat(20)} | head -c 1000000000`;
  await ada.apply(job('lab/flood', { script: `echo ready; until [ -e ${start} ]; do sleep 0.1; done; ${flood}; echo; echo the end; exec sleep 3600` }));
  const tab = await site.logIn(t, ada);
  const devtools = await tab.context.newCDPSession(tab.page);
  let received = 0;
  devtools.on('Network.dataReceived', ({ dataLength }) => (received += dataLength));
  await devtools.send('Network.enable');
  await tab.visit('#/jobs/lab/flood');
  await shows(log(tab), 'ready');
  writeFileSync(start, '');
  await shows(tab.panel('Log'), 'too large to follow');
  await eventually(async () => assert.match(await ada.muster('logs job/flood --tail 1'), /the end/), 500);
  await tab.button('Follow again').click();
  await shows(log(tab), /the end\n?$/);
  assert.ok(received < 100e6, `the tab received ${received} bytes`);
  await devtools.send('HeapProfiler.collectGarbage');
  const { usedSize } = await devtools.send('Runtime.getHeapUsage');
  assert.ok(usedSize < 30e6, `the heap has ${usedSize} bytes`);
  await tab.visit(PAGES.overview);
  await ada.muster('cancel flood');
});

test('links to deleted, forbidden and unknown objects say so', async (t) => {
  await ada.apply(job('lab/brief'));
  const tab = await site.logIn(t, ada);
  tab.expected.push(/status of 40[034]/);
  await tab.visit('#/jobs/lab/brief');
  await shows(tab.main.locator('.headline'), 'Running');
  await ada.muster('cancel brief');
  await shows(tab.main, 'was deleted');
  await shows(tab.panel('Events'), 'Placed');
  const links = {
    '#/jobs/default/private': 'You may not see this',
    '#/jobs/default/absent': 'You may not see this',
    '#/fleet/members/absent': 'does not exist',
    '#/jobs?sort=colour': 'is not a column',
    '#/jobs?offset=-1e99&search=talker': '1–1 of 1',
    '#/costs?from=yesterday&to=9999-99-99': 'Costs',
    '#/%ZZ/..': 'leads nowhere',
  };
  for (const [hash, text] of Object.entries(links)) {
    await tab.visit(hash);
    await shows(tab.main, text);
  }
  await tab.checkAccessibility();
});

test('a code logs one browser in, on every replica, and a shared link survives the login', async (t) => {
  const [first, second] = site.hub.replicas();
  const code = (await ada.muster('console --code')).trim().split('code=')[1];
  async function logIn() {
    const tab = site.keep(t, await Tab.open(site.browser, `${first.addresses.api}/#/jobs?search=talker`));
    tab.expected.push(UNAUTHORIZED);
    await tab.main.getByRole('textbox', { name: 'One-time code' }).fill(code);
    await tab.button('Log in').click();
    return tab;
  }
  const tab = await logIn();
  await showsColumn(tab.panel('Jobs'), 'Name', ['talker']);
  const cookies = await tab.context.cookies();
  assert.deepEqual(cookies.map(({ httpOnly, secure, sameSite }) => [httpOnly, secure, sameSite]), [[true, true, 'Strict']]);
  const late = await logIn();
  await shows(late.main.getByRole('alert'), 'code');
  await late.checkAccessibility();

  await tab.page.goto('about:blank');
  tab.origin = second.addresses.api;
  await tab.visit('#/jobs?search=talker');
  await showsColumn(tab.panel('Jobs'), 'Name', ['talker']);
  await tab.button('Log out').click();
  await tab.button('Log in').waitFor();
  await tab.page.reload();
  await tab.button('Log in').waitFor();
});

test('quality 12: the end of a credential ends the session and its stream', async (t) => {
  const user = await site.hub.addUser('leaver', '--token --group lab -n lab');
  const tabs = [await site.logIn(t, user), await logInAt(t, site.hub.replicas()[0], user)];
  const streams = [];
  for (const tab of tabs) {
    tab.expected.push(UNAUTHORIZED, /net::ERR_.*\/log\?/);
    await tab.visit('#/jobs/lab/talker');
    await shows(log(tab), 'tick');
    // The page closes its own stream when it loses the session. Only the hub can end this one.
    const { pods } = await tab.api('/muster/v1/namespaces/lab/jobs/talker');
    const path = `/api/v1/namespaces/lab/pods/${pods[0].name}/log?follow=true`;
    streams.push(await tab.page.evaluateHandle(async (url) => {
      const response = await fetch(url);
      const stream = { status: response.status, hasEnded: false };
      response.text().catch(() => '').then(() => (stream.hasEnded = true));
      return stream;
    }, path));
  }
  for (const stream of streams) assert.deepEqual(await stream.jsonValue(), { status: 200, hasEnded: false });
  await site.hub.admin.muster('user revoke leaver');
  for (const [index, tab] of tabs.entries()) {
    await shows(tab.main, 'Your session has ended');
    assert.doesNotMatch(await tab.main.innerText(), /tick/);
    await eventually(async () => assert.ok((await streams[index].jsonValue()).hasEnded));
  }
});

test('a page of another origin can neither read, change nor frame the console', async (t) => {
  const server = createServer((_, response) => response.setHeader('Content-Type', 'text/html').end('<title>Other</title>'));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.after(() => server.close());
  for (const tab of [await site.logIn(t), await logInAt(t, site.hub.replicas()[0])]) {
    const other = await tab.context.newPage();
    await other.goto(`http://127.0.0.1:${server.address().port}/`);
    const read = (url) => fetch(url, { credentials: 'include' }).then((response) => response.text(), () => 'refused');
    assert.equal(await other.evaluate(read, `${tab.origin}/muster/v1/jobs`), 'refused');

    await other.setContent(`<iframe src="${tab.origin}/"></iframe>
      <form method="post" action="${tab.origin}/apis/batch/v1/namespaces/default/jobs"><button>Send</button></form>`);
    assert.ok(!other.frames()[1].url().startsWith(tab.origin), 'the console was framed');
    const [answer] = await Promise.all([other.waitForResponse(/\/jobs$/), other.getByRole('button').click()]);
    // Another port is the same site, so `muster console` gets the cookie. Another scheme is not.
    const refusal = tab.origin.startsWith('http:') ? /"code":403/ : /"code":40[13]/;
    assert.match(await answer.text(), refusal);
    await other.close();
  }
});

test('the console works on through a change of the leader', async (t) => {
  const { leader } = await site.hub.admin.json('replicas');
  const replicas = site.hub.replicas();
  const tab = await logInAt(t, replicas.find(({ name }) => name !== leader));
  tab.expected.push(UNAVAILABLE);
  await tab.visit(PAGES.hub);
  await shows(tab.main, `${leader} leads. 3 of 3 replicas answer`);
  await site.hub.freeze(replicas.filter(({ name }) => name === leader), async () => {
    await shows(tab.main, new RegExp(`^(?!${leader})\\S+ leads. 2 of 3 replicas answer`, 'm'));
    await tab.visit('#/jobs?search=successor');
    await tab.api('/apis/batch/v1/namespaces/lab/jobs', 'POST', job('lab/successor'));
    await showsColumn(tab.panel('Jobs'), 'Name', ['successor']);
  });
});

test('a silent hub brings a banner with the age of the data, and a session expires meanwhile', async (t) => {
  // A slow machine needs a longer credential to log in with.
  let seconds = 5;
  const expiring = await eventually(async () => {
    seconds *= 2;
    return site.logIn(t, await site.hub.addUser(`guest-${seconds}`, `--token --group lab --ttl ${seconds}s`));
  });
  expiring.expected.push(UNAUTHORIZED, UNAVAILABLE);
  const tab = await site.logIn(t, ada);
  tab.expected.push(UNAVAILABLE);
  await tab.visit('#/jobs/lab/talker');
  await shows(log(tab), 'tick');
  const banner = tab.page.locator('.outage');
  await site.hub.freeze(site.hub.replicas(), async () => {
    await shows(banner, /The hub does not answer.*The data is \d.*s old/);
    await shows(tab.main.locator('.headline'), 'Running');
    await tab.checkAccessibility();
  });
  await banner.waitFor({ state: 'detached' });
  const ticks = async () => Number((await log(tab).innerText()).match(/(\d+)\s*$/)[1]);
  const earlier = await ticks();
  await eventually(async () => assert.ok((await ticks()) > earlier + 5, 'the log does not go on'));
  await shows(expiring.main, 'Your session has ended');
});
