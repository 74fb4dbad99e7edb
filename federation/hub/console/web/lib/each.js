// Reads many answers that seldom change: each once, and a few at a time.

import { useLayoutEffect, useRef, useState } from '../vendor/hooks.js';
import { asFailure, get } from './http.js';
import { tabVisible, useStore } from './store.js';

/** @import { Polled } from './poll.js' */

/** A browser has six connections to `muster console`, and the page's polls need some. */
const AT_ONCE = 3;
const RENDER_MS = 150;
const RETRY_MS = 10_000;
const MOST_ROUNDS = 6;

/**
 * @template T
 * @param {import('./http.js').Url<T>[]} urls A change after `#` reads an answer again.
 * @param {(data: T) => boolean} [isFinal] Other answers are read again, as after a passing failure.
 * @returns {Polled<T>[]}
 */
export function useEach(urls, isFinal = () => true) {
  const known = useRef(/** @type {Map<string, Polled<T>>} */ (new Map())).current;
  const [, setRendered] = useState(0);
  const isVisible = useStore(tabVisible);
  useLayoutEffect(() => {
    if (!isVisible) return;
    for (const url of known.keys()) if (!urls.includes(url)) known.delete(url);
    const stopped = new AbortController();
    let timer = 0;
    let renderedAt = Date.now();
    /** @param {string} url */
    function isDue(url) {
      const { data, failure } = known.get(url) ?? {};
      return data ? !isFinal(data) : (failure?.passing ?? true);
    }
    /** @param {typeof urls} due */
    async function work(due) {
      for (let url = due.shift(); url; url = due.shift()) {
        const answer = await get(url, stopped.signal).then((data) => ({ data }), (error) => ({ failure: asFailure(error) }));
        if (stopped.signal.aborted) return;
        known.set(url, answer);
        if (due.length > 0 && Date.now() - renderedAt < RENDER_MS) continue;
        renderedAt = Date.now();
        setRendered((count) => count + 1);
      }
    }
    async function round(left = MOST_ROUNDS) {
      const due = urls.filter(isDue);
      await Promise.all(Array.from({ length: AT_ONCE }, () => work(due)));
      if (!stopped.signal.aborted && left > 1 && urls.some(isDue)) timer = setTimeout(() => round(left - 1), RETRY_MS);
    }
    round();
    return () => {
      stopped.abort();
      clearTimeout(timer);
    };
  }, [urls.join(), isVisible]);
  return urls.map((url) => known.get(url) ?? {});
}
