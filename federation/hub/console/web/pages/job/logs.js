// The end of a pod's log, live. Its memory and traffic are bounded, whatever the pod writes.

import { html } from '../../lib/html.js';
import { asFailure, open } from '../../lib/http.js';
import * as routes from '../../lib/routes.js';
import { tabVisible, useStore } from '../../lib/store.js';
import { plainLog } from '../../lib/text.js';
import { Choice } from '../../parts/filters.js';
import { Empty, Message, Panel } from '../../parts/layout.js';
import { useLayoutEffect, useMemo, useRef, useState } from '../../vendor/hooks.js';

/** @typedef {{ text: string, status: 'connecting' | 'live' | 'ended' | 'paused' | 'failed', problem?: string }} Tail */

const TAIL_LINES = 500;
const KEPT_CHARACTERS = 100_000;
/** One connection ends after this many characters. */
const MOST_CHARACTERS = 8_000_000;
const RENDER_MS = 200;
const RECONNECT_MS = 3000;

const NOTES = { connecting: 'Connecting…', live: 'Live', ended: '', paused: 'Paused: the log is too large to follow', failed: '' };

/**
 * Reads a log until it ends.
 * @param {string} url
 * @param {AbortSignal} signal
 * @param {(tail: Tail) => void} show
 */
async function follow(url, signal, show) {
  const response = await open(url, { signal });
  const reader = /** @type {ReadableStream} */ (response.body).pipeThrough(new TextDecoderStream()).getReader();
  let text = '';
  let received = 0;
  const timer = setInterval(() => signal.aborted || show({ text, status: 'live' }), RENDER_MS);
  try {
    while (received < MOST_CHARACTERS) {
      const { done, value } = await reader.read();
      if (done) return show({ text, status: 'ended' });
      received += value.length;
      text = (text + value).slice(-KEPT_CHARACTERS);
    }
    show({ text, status: 'paused' });
    await reader.cancel();
  } finally {
    clearInterval(timer);
  }
}

/**
 * @param {string} url
 * @param {boolean} isActive Whether the pod may write more, so that a stream that ends is opened again.
 */
export function useTail(url, isActive) {
  const [tail, setTail] = useState(/** @type {Tail} */ ({ text: '', status: 'connecting' }));
  const [connection, setConnection] = useState(0);
  const [isPassing, setPassing] = useState(false);
  const isVisible = useStore(tabVisible);
  function reconnect() {
    setTail((before) => ({ ...before, status: 'connecting' }));
    setConnection((count) => count + 1);
  }
  useLayoutEffect(() => {
    if (!isVisible) return;
    const stopped = new AbortController();
    /** @param {Tail} next */
    const show = (next) => setTail((before) => (before.text === next.text && before.status === next.status ? before : next));
    follow(url, stopped.signal, show).catch((error) => {
      if (stopped.signal.aborted) return;
      const failure = asFailure(error);
      setPassing(failure.passing || failure.status === 400);
      setTail(({ text }) => ({ text, status: 'failed', problem: failure.message }));
    });
    return () => stopped.abort();
  }, [url, connection, isVisible, isActive]);
  const wantsMore = tail.status === 'failed' ? isPassing : tail.status === 'ended' && isActive;
  useLayoutEffect(() => {
    if (!wantsMore) return;
    const timer = setTimeout(reconnect, RECONNECT_MS);
    return () => clearTimeout(timer);
  }, [wantsMore]);
  return { ...tail, reconnect };
}

/**
 * Returns a pod that shares the job's state, rather than one that an earlier attempt has left.
 * @param {import('api').JobDetail} job
 */
function mostTelling({ state, pods }) {
  const phase = state === 'Complete' ? 'Succeeded' : state;
  return pods.find((pod) => pod.phase === phase) ?? pods[0];
}

/** @param {{ job: import('api').JobDetail, query: import('../../lib/query.js').Query }} props */
export function Logs({ job, query }) {
  // The first choice holds while the pods of an array come and go.
  const usual = useMemo(() => mostTelling(job).name, [job.state, job.runs.at(-1)?.name]);
  const pod = job.pods.find(({ name }) => name === (query.pod ?? usual)) ?? mostTelling(job);
  const container = pod.containers.find((name) => name === query.container) ?? pod.containers[0];
  const url = routes.log(job.namespace, pod.name, { container, tailLines: TAIL_LINES, follow: true });
  const pods = job.pods.map(({ name, label, phase }) => [name, `${label || name} (${phase})`]);
  const containers = pod.containers.map((name) => [name, name]);
  const choices = html`
    ${pods.length > 1 && html`<${Choice} name="pod" label="Pod" options=${pods} value=${pod.name} />`}
    ${containers.length > 1 && html`<${Choice} name="container" label="Container" options=${containers} value=${container} />`}`;
  const command = `muster logs pod/${pod.name} -n ${job.namespace}`;
  const isActive = !['Succeeded', 'Failed'].includes(pod.phase);
  return html`<${Log} key=${url} url=${url} isActive=${isActive} choices=${choices} command=${command} />`;
}

/** @param {{ url: string, isActive: boolean, choices: import('../../lib/html.js').Content, command: string }} props */
function Log({ url, isActive, choices, command }) {
  const { text, status, problem, reconnect } = useTail(url, isActive);
  const element = useRef(/** @type {HTMLElement | null} */ (null));
  const isAtEnd = useRef(true);
  useLayoutEffect(() => {
    if (isAtEnd.current) element.current?.scrollTo(0, element.current.scrollHeight);
  }, [text]);
  /** @param {{ currentTarget: HTMLElement }} event */
  function scroll({ currentTarget: { scrollTop, clientHeight, scrollHeight } }) {
    isAtEnd.current = scrollTop + clientHeight >= scrollHeight - 8;
  }
  const again = status === 'paused' && html`<button onClick=${reconnect}>Follow again</button>`;
  const reason = problem && html`<${Message} text=${problem} />`;
  return html`<${Panel} title="Log" note=${NOTES[status] || (text && reason)} controls=${html`${again}${choices}`}>
    ${text
      ? html`<pre class="log" ref=${element} tabindex="0" onScroll=${scroll}>${plainLog(text)}</pre>`
      : html`<${Empty} title=${problem ? 'The log cannot be read' : 'No output'}>${reason}<//>`}
    ${text && html`<footer><span>All of it: <code>${command}</code></span></footer>`}
  <//>`;
}
