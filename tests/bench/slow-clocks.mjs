/** Slows the clocks and timers of a process, as if its processor were faster. Load it with `--import URL?factor=N&from=WALL_MS`. */
import { syncBuiltinESMExports } from 'node:module';
import os from 'node:os';

const query = new URL(import.meta.url).searchParams;
const [factor, fromMs] = [Number(query.get('factor')), Number(query.get('from'))];

function wrap(object, name, change) {
  const real = object[name].bind(object);
  object[name] = (...args) => change(real, ...args);
}

wrap(Date, 'now', (real) => Math.floor(fromMs + (real() - fromMs) / factor));
wrap(performance, 'now', (real) => real() / factor);
wrap(os, 'uptime', (real) => real() / factor);
wrap(process.hrtime, 'bigint', (real) => real() / BigInt(factor));
wrap(AbortSignal, 'timeout', (real, ms) => real(ms * factor));
for (const name of ['setTimeout', 'setInterval'])
  wrap(globalThis, name, (real, work, ms = 0, ...args) => real(work, Math.min(ms * factor, 2 ** 31 - 1), ...args));
syncBuiltinESMExports();
