// Timing helpers for background work.

/** @param {number} milliseconds */
export function sleep(milliseconds) {
  return new Promise((resolve) => setTimeout(resolve, milliseconds));
}

/**
 * Wraps `work` so that runs never overlap and calls during a run cause one more run. After a run it pauses for `pauseMs`, or for
 * twice the run's duration (at most 3 s) if that is longer, so a slow node or browser gets time to recover.
 * @param {() => unknown} work
 * @param {number} pauseMs
 */
export function throttle(work, pauseMs) {
  let running = false;
  let wanted = false;
  return async () => {
    wanted = true;
    if (running) return;
    running = true;
    try {
      while (wanted) {
        wanted = false;
        const started = performance.now();
        await work();
        await sleep(Math.max(pauseMs, Math.min(3000, 2 * (performance.now() - started))));
      }
    } finally {
      running = false;
    }
  };
}

/**
 * Returns a function to call at the start of each task. Each call returns a check of whether that task is still the latest, so
 * that a slow response does not overwrite a newer one.
 */
export function sequence() {
  let latest = 0;
  return () => {
    const mine = ++latest;
    return () => mine === latest;
  };
}
