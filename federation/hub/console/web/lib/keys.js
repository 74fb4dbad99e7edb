// Keyboard shortcuts. They rest while the user types in a field, or a dialog is open.

import { useLayoutEffect } from '../vendor/hooks.js';

const SEQUENCE_MS = 1500;

/** @type {Set<Record<string, () => void>>} */
const bindings = new Set();
let prefixAt = -Infinity;

addEventListener('keydown', (event) => {
  if (event.isComposing || document.querySelector('dialog[open]')) return;
  const isCommand = (event.ctrlKey || event.metaKey) && !event.altKey;
  const isTyping = event.target instanceof Element && event.target.matches('input:not([type=checkbox]), textarea, select');
  if (isTyping && !isCommand) return;
  const hasPrefix = event.timeStamp - prefixAt < SEQUENCE_MS;
  const prefix = hasPrefix ? 'g ' : '';
  const name = (isCommand ? 'Control+' : prefix) + event.key;
  prefixAt = name === 'g' ? event.timeStamp : -Infinity;
  // The latest binding wins, so that a page can take over a key of the frame.
  const action = [...bindings].findLast((keys) => Object.hasOwn(keys, name))?.[name];
  if (!action) return;
  event.preventDefault();
  action();
});

/** @param {Record<string, () => void>} keys By names such as `j`, `g o` or `Control+k`. */
export function useKeys(keys) {
  useLayoutEffect(() => {
    bindings.add(keys);
    return () => void bindings.delete(keys);
  });
}
