// The settings of runs as named texts, so that those that differ can be found.

import { shellLine } from './text.js';

/** @import { Provenance, UsedData } from 'api' */

/** @param {string} digest */
export const shortDigest = (digest) => digest.slice(0, 19);

/** @param {UsedData} used */
export const versionOf = ({ job, version, digest }) => [job, version, shortDigest(digest)].filter(Boolean).join(' ');

/**
 * Splits a command into options, such as `--lr 0.1` or `lr=0.1`, and its other words.
 * @param {string[]} command
 */
export function optionsOf(command) {
  /** @type {Map<string, string>} */
  const options = new Map();
  const others = [];
  /** @type {(name: string, value: string) => unknown} */
  const add = (name, value) => options.set(name, options.has(name) ? `${options.get(name)} ${value}` : value);
  for (let at = 0; at < command.length; at++) {
    const word = command[at];
    const pair = /^([-+\w.]+)=(.*)$/s.exec(word);
    const hasValue = at + 1 < command.length && !/^-[-a-z]/i.test(command[at + 1]);
    if (pair) add(pair[1], pair[2]);
    else if (/^--\w[-\w.]*$/.test(word)) add(word, hasValue ? command[++at] : 'set');
    else others.push(word);
  }
  add('Command', shellLine(others));
  return options;
}

/** @type {(origin: Provenance, values: Record<string, string>) => Map<string, string>} */
export function settingsOf({ command, setup, variables, images, code, git, datasets, models, inputs }, values) {
  const settings = optionsOf(command);
  for (const { name, value, source } of variables) {
    if (!name.endsWith('*')) settings.set(`$${name}`, value ?? `from ${source}`);
  }
  // A sweep's value shares its column with the same option or variable of single jobs.
  for (const [name, value] of Object.entries(values)) {
    const options = [...settings.keys()].filter((option) => settings.get(option) === `{${name}}`);
    for (const column of options.length > 0 ? options : [`$${name}`]) settings.set(column, value);
  }
  const sources = variables.filter(({ name }) => name.endsWith('*')).map(({ source }) => source);
  if (sources.length > 0) settings.set('Variables from', sources.join(', '));
  if (setup) settings.set('Setup', setup);
  if (git) settings.set('Commit', git.commit.slice(0, 10) + (git.isDirty ? ', changed' : ''));
  if (code) settings.set('Code', shortDigest(code.digest));
  if (images.length > 0) settings.set('Image', images.flatMap(({ name, digests }) => [name, ...digests.map(shortDigest)]).join(' '));
  for (const [noun, all] of Object.entries({ Dataset: datasets, Model: models, Input: inputs })) {
    for (const used of all) settings.set(`${noun} ${used.name}`, versionOf(used));
  }
  return settings;
}

/**
 * Returns the names whose values are not the same in all runs.
 * @param {Map<string, string>[]} runs
 */
export function differing(runs) {
  const names = new Set(runs.flatMap((settings) => [...settings.keys()]));
  return [...names].filter((name) => runs.some((settings) => settings.get(name) !== runs[0].get(name)));
}
