import { writeFileSync } from 'node:fs';
import t from 'tap';
import { NeedsDriver } from './needs-driver.ts';

t.test('while only a file is missing, it looks for that alone', async (t) => {
  const { promise, resolve } = Promise.withResolvers();
  const directory = t.testdir();
  const path = `${directory}/key`;
  const programs: string[] = [];
  const driver = new NeedsDriver({
    peerId: 'one',
    journal: { log: (...line) => t.fail(JSON.stringify(line)) },
    directory,
    stateDir: directory,
    exec: async (argv) => {
      programs.push(argv.join(' '));
      return argv.includes('monitor')
        ? await new Promise(() => undefined)
        : { code: 0, stdout: '', stderr: '', signal: null, timedOut: false };
    },
    onObserved: ({ paths }) => {
      if (paths[path] === 'filled') return resolve([...programs]);
      programs.length = 0;
      writeFileSync(path, 'secret');
    },
  });
  // The driver's timers keep no process alive.
  const alive = setInterval(() => undefined, 60_000);
  t.teardown(() => driver.close().finally(() => clearInterval(alive)));
  driver.keep({ tokens: [], paths: [path], units: [], watchesLinks: true, neighbours: [] });
  t.same(await promise, []);
});
