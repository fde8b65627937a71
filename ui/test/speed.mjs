// Makes time limits relative to a reference workload in the same run, as internal/testing/speed does for Go.

/** The workload's time in milliseconds on an idle core of a 2 GHz Xeon, which limits are stated for. */
const nominal = 20;
const maxSlowdown = 20;

function slowdown(clock) {
  let seed = 1;
  const numbers = new Uint32Array(175_000).map(() => (seed = (seed * 48_271) % 0x7fffffff));

  const start = clock();
  numbers.sort();
  return Math.min(Math.max((clock() - start) / nominal, 1), maxSlowdown);
}

function cpuTime() {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1000;
}

/** Scales a limit on real time. */
export const scale = (limit) => limit * slowdown(Date.now);

/** Scales a limit on CPU time. */
export const scaleCPU = (limit) => limit * slowdown(cpuTime);
