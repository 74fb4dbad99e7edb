// Chromium, and a logged-in tab that records what must not happen in it.

import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import axe from 'axe-core';
import { chromium } from 'playwright-core';
import { PATIENCE_MS, eventually } from './wait.js';

export const WIDE = { width: 1440, height: 900 };
export const NARROW = { width: 390, height: 844 };

/** Starts the system's Chromium. */
export function launch() {
  const candidates = process.env.PATH.split(delimiter).map((folder) => join(folder, 'chromium'));
  const executablePath = candidates.find(existsSync);
  if (!executablePath) throw new Error('chromium is not on PATH: apt-get install chromium fonts-liberation');
  // In the locale C, Chromium saves a file with a name beyond ASCII as `download`.
  const env = { ...process.env, LC_ALL: 'C.UTF-8' };
  return chromium.launch({ executablePath, env, args: ['--disable-gpu', '--disable-quic', '--disable-lcd-text'], timeout: PATIENCE_MS });
}

/** A page with cookies of its own. */
export class Tab {
  /** Errors in the browser's console, exceptions, dialogs, and requests to other origins. */
  problems = [];
  /** Patterns of the problems that a test causes on purpose. */
  expected = [];
  #proxy;

  /**
   * Logs a user in by `muster console`.
   * @param {import('playwright-core').Browser} browser
   * @param {import('./hub.js').User} user
   */
  static async logIn(browser, user) {
    const proxy = await user.serveConsole();
    const tab = await Tab.open(browser, proxy.line);
    tab.#proxy = proxy;
    await tab.navigation.waitFor();
    return tab;
  }

  /**
   * @param {import('playwright-core').Browser} browser
   * @param {string} link
   */
  static async open(browser, link) {
    const tab = new Tab();
    tab.origin = new URL(link).origin;
    // The browser does not know the authority of a replica's certificate. `muster console` needs no such exception.
    tab.context = await browser.newContext({ viewport: WIDE, timezoneId: 'UTC', ignoreHTTPSErrors: link.startsWith('https:') });
    tab.context.setDefaultTimeout(PATIENCE_MS);
    tab.page = await tab.context.newPage();
    tab.main = tab.page.getByRole('main');
    tab.dialog = tab.page.getByRole('dialog');
    tab.navigation = tab.page.getByRole('navigation', { name: 'Pages' });
    tab.#watch();
    await tab.page.goto(link);
    return tab;
  }

  #watch() {
    this.page.on('console', (message) => {
      if (message.type() === 'error') this.problems.push(`${message.text()} at ${message.location().url}`);
    });
    this.page.on('pageerror', (error) => this.problems.push(`exception: ${error.stack}`));
    this.page.on('dialog', (dialog) => {
      this.problems.push(`a script opened a dialog: ${dialog.message()}`);
      return dialog.dismiss();
    });
    this.page.on('request', (request) => {
      if (new URL(request.url()).origin !== this.origin) this.problems.push(`a request left the origin: ${request.url()}`);
    });
  }

  /** The part of the address that is the same for all users. */
  get hash() {
    return new URL(this.page.url()).hash;
  }

  /**
   * Follows a link, and waits until each panel has its data.
   * @param {string} hash
   */
  async visit(hash) {
    await this.page.goto(`${this.origin}/${hash}`);
    await this.page.evaluate(() => new Promise(requestAnimationFrame));
    await this.main.locator('h1').waitFor();
    await eventually(async () => assert.equal(await this.main.locator('[aria-busy=true]').count(), 0, `${hash} still loads`));
  }

  /** @param {string} name */
  panel(name) {
    return this.main.getByRole('region', { name, exact: true });
  }

  /** @param {string} name */
  button(name) {
    return this.page.getByRole('button', { name, exact: true });
  }

  /**
   * Calls the API with this tab's session.
   * @param {string} path
   */
  async api(path, method = 'GET', data = undefined) {
    const response = await this.context.request.fetch(this.origin + path, { method, data });
    assert.ok(response.ok(), `${method} ${path}: ${await response.text()}`);
    return response.json();
  }

  /** Returns the size on the wire of the page and its files, with headers. */
  async transferredBytes() {
    const entries = await this.page.evaluate(() => performance.getEntries().map((entry) => entry.toJSON()));
    const files = entries.filter((entry) => entry.initiatorType !== 'fetch');
    return files.reduce((sum, file) => sum + (file.transferSize ?? 0), 0);
  }

  /** Fails on serious findings of axe-core, and on a page that is wider than the window. */
  async checkAccessibility() {
    // The content security policy refuses a script element.
    if (!(await this.page.evaluate(() => 'axe' in window))) await this.page.evaluate(axe.source);
    const { violations } = await this.page.evaluate(() => window.axe.run({ resultTypes: ['violations'], preload: false }));
    const serious = violations.filter(({ impact }) => impact === 'serious' || impact === 'critical');
    const view = `${this.hash} at ${this.page.viewportSize().width} pixels`;
    this.problems.push(...serious.map(({ id, nodes: [first] }) => `${view}: ${id}: ${first.html} ${first.failureSummary}`));
    const overflow = await this.page.evaluate(() => document.documentElement.scrollWidth - window.innerWidth);
    if (overflow > 0) this.problems.push(`${view}: ${overflow} pixels too wide`);
  }

  /** Closes the tab, and fails if it had an unexpected problem. */
  async close() {
    await this.context.close();
    await this.#proxy?.stop();
    const unexpected = this.problems.filter((problem) => !this.expected.some((pattern) => pattern.test(problem)));
    assert.deepEqual([...new Set(unexpected)], []);
  }
}

/**
 * Waits until an element's text has a part.
 * @param {import('playwright-core').Locator} locator
 * @param {string | RegExp} wanted
 */
export function shows(locator, wanted) {
  return eventually(async () => {
    const text = (await locator.allInnerTexts()).join('\n');
    const isThere = typeof wanted === 'string' ? text.includes(wanted) : wanted.test(text);
    assert.ok(isThere, `${locator} lacks ${wanted}:\n${text.slice(0, 3000)}`);
  });
}

/**
 * Returns the rows of the tables in an element, with the cells' texts by the titles of their columns.
 * @param {import('playwright-core').Locator} locator
 * @returns {Promise<Record<string, string>[]>}
 */
export function rowsOf(locator) {
  return locator.locator('tbody tr:not(.below)').evaluateAll((rows) => rows.map((row) => {
    const titles = row.closest('table').tHead.rows[0].cells;
    return Object.fromEntries([...row.cells].map((cell, index) => [titles[index].textContent.trim(), cell.textContent.trim()]));
  }));
}

/**
 * Waits until a column has exactly these texts.
 * @param {import('playwright-core').Locator} locator
 * @param {string} title
 * @param {string[]} texts
 */
export function showsColumn(locator, title, texts) {
  return eventually(async () => assert.deepEqual((await rowsOf(locator)).map((row) => row[title]), texts));
}

/**
 * Counts the members that the page Fleet shows without scrolling.
 * @param {Tab} tab
 */
export function membersOnScreen(tab) {
  return tab.panel('Locations').locator('a[href^="#/fleet/members/"]').evaluateAll((links) => {
    const boxes = links.map((link) => link.getBoundingClientRect());
    return boxes.filter((box) => box.bottom <= innerHeight && box.right <= innerWidth && box.width >= 8).length;
  });
}

/**
 * Checks the present view on a laptop's screen and on a large one. `MUSTER_SCREENSHOTS` names a folder for their pictures.
 * @param {Tab} tab
 * @param {string} name
 * @param {() => Promise<unknown>} [check] Runs at each width.
 */
export async function atBothWidths(tab, name, check) {
  const folder = process.env.MUSTER_SCREENSHOTS;
  for (const width of [1300, 1920]) {
    await tab.page.setViewportSize({ width, height: 1080 });
    await check?.();
    if (folder) await tab.page.screenshot({ path: join(folder, `${name}-${width}.png`), fullPage: true });
    await tab.checkAccessibility();
  }
}

/**
 * Returns the texts that do not fit into their elements.
 * @param {import('playwright-core').Locator} locator
 */
export function cutTexts(locator) {
  return locator.evaluateAll((all) => all.filter((one) => one.scrollWidth > one.clientWidth).map((one) => one.textContent));
}
