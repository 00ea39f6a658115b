// Keeping a view current. A hidden tab asks for nothing, and gives up its stream: a browser has only six connections
// to a server for all of its tabs.
import { send, urlOf } from './api.js';

const MIN_PAUSE_MS = 200;
const MAX_PAUSE_MS = 10000;
const RETRY_MS = 1000;
const SILENCE_MS = 45000; // three of the server's heartbeats

export const sleep = ms => new Promise(resolve => setTimeout(resolve, ms));

/** When a search of the history that has just ended may be repeated, so that it costs the server little. */
export const freshUntil = began => performance.now() + 20 * (performance.now() - began);

async function untilVisible() {
  while (document.hidden) {
    await new Promise(resolve => document.addEventListener('visibilitychange', resolve, { once: true }));
  }
}

/**
 * Runs `work` now and then about every `periodMs`, until the signal. Returns a function that asks for an earlier run.
 * A pause of three times the work's duration keeps an expensive view from loading the server.
 */
export function repeat(signal, periodMs, work) {
  let due, wake;
  (async () => {
    for (await untilVisible(); !signal.aborted; await untilVisible()) {
      due = false;
      const began = performance.now();
      await work().catch(reportError);
      const pause = Math.min(Math.max(3 * (performance.now() - began), MIN_PAUSE_MS), MAX_PAUSE_MS);
      await sleep(pause);
      if (!due) await new Promise(resolve => setTimeout(wake = resolve, periodMs - pause));
    }
  })();
  return () => {
    due = true;
    wake?.();
  };
}

// EventSource cannot send credentials.
async function readEvents(path, signal, onEvent) {
  const stop = new AbortController();
  const abort = () => stop.abort();
  document.addEventListener('visibilitychange', abort, { signal: stop.signal });
  let watchdog = setTimeout(abort, SILENCE_MS);
  try {
    const response = await send(urlOf('events', path), { signal: AbortSignal.any([signal, stop.signal]) });
    if (!response.ok) return;
    const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
    for (let rest = '', piece; !(piece = await reader.read()).done;) {
      clearTimeout(watchdog);
      watchdog = setTimeout(abort, SILENCE_MS);
      const lines = (rest + piece.value).split('\n');
      rest = lines.pop();
      for (const line of lines) if (line.startsWith('event: ')) onEvent(line.slice('event: '.length));
    }
  } catch {
    // The caller's own reads show why.
  } finally {
    clearTimeout(watchdog);
    abort();
  }
}

/**
 * Calls onEvent with the type of each event of a node, and with "lost" when the stream ends. Every new stream begins
 * with "ready", after which the node must be read again.
 */
export async function follow(path, signal, onEvent) {
  await sleep(MIN_PAUSE_MS); // not for the nodes that a held arrow key passes
  for (await untilVisible(); !signal.aborted; await untilVisible()) {
    await readEvents(path, signal, onEvent);
    if (!signal.aborted) onEvent('lost');
    await sleep(RETRY_MS);
  }
}
