/** Every slow route, from n3xctl through the real API servers to a program that takes 15 s. All rows wait side by side. */
import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { connect, createServer, type Socket } from 'node:net';
import { join } from 'node:path';
import { serve, TestCluster } from '@n3x/agent/api/test-cluster';
import { scratchDirectory } from '@n3x/cli/testing/api-double';
import { startCli } from '@n3x/cli/testing/run-cli';
import type { Route } from '@n3x/core/api/route';
import { ROUTES } from '@n3x/core/api/routes';
import t, { type Test } from 'tap';
import { until } from '../until.ts';
import { ROWS, type Row } from './rows.ts';
import { SHOWN_LINE, SlowProgram } from './slow-program.ts';

const ANSWER = 'the late answer';
const routes: Readonly<Record<string, Route>> = ROUTES;

t.setTimeout(600_000);
t.jobs = 2 * Object.keys(ROWS).length;

// Its arguments begin with `--cache-dir HOST/restic/cache`.
const programs = scratchDirectory(t);
await writeFile(join(programs, 'restic'), '#!/bin/sh\nexec "$(dirname "$(dirname "$2")")/slow" --quiet\n', {
  mode: 0o755,
});
process.env['PATH'] = `${programs}:${process.env['PATH']}`;

/** A socket that leads to `target` until `cut` breaks its connections, as the end of a client does. */
async function relayTo(t: Test, target: string) {
  const open = new Set<Socket>();
  const server = createServer((client) => {
    const host = connect(target);
    for (const one of [client, host]) open.add(one.on('error', () => one.destroy()));
    client.pipe(host).pipe(client);
  });
  const socket = `${target}.relay`;
  await once(server.listen(socket), 'listening');
  const cut = () => {
    server.close();
    for (const one of open) one.destroy();
  };
  t.teardown(cut);
  return { socket, cut };
}

let scenes = 0;

async function begin(t: Test, row: Row, ...flags: string[]) {
  const cluster = TestCluster.of(2);
  const near = await serve(t, { cluster });
  const far = await serve(t, { cluster, hostId: 2 });
  const slow = await SlowProgram.create(near.directory, `echo "error: ${ANSWER}" >&2; exit 1`);
  const args = await row.prepare({ id: `scene${++scenes}`, cluster, near, far, slow });
  const { socket, cut } = await relayTo(t, near.socket);
  const run = startCli([...args.split(' '), '--socket', socket, ...flags], { stderrIsTerminal: true, columns: 200 });
  return { slow, run, cut };
}

t.test('each slow route has a row', async (t) => {
  const slowRoutes = Object.keys(routes).filter((id) => routes[id]?.slow !== undefined);
  t.same(Object.keys(ROWS).sort(), slowRoutes.sort());
});

for (const [id, row] of Object.entries(ROWS)) {
  t.test(`${id} runs once, shows its progress, and gets its answer`, async (t) => {
    const { slow, run } = await begin(t, row);
    const { stdout, stderr } = await run.result;
    const lastWords = stdout + stderr.split('\u001b[K').at(-1);
    t.match(lastWords, ANSWER);
    t.same(slow.runs, { begun: 1, running: 0, finished: 1 });
    if (!row.isRaw) t.ok(stderr.includes(routes[id]?.slow?.doing ?? 'no slow work'), 'it says what the host does');
    if (row.isNix) t.match(stderr, SHOWN_LINE);
  });

  if (row.goesOn !== undefined) continue;
  t.test(`${id} ends with its client`, async (t) => {
    const { slow, run, cut } = await begin(t, row);
    await until('the work begins', 120_000, async () => slow.runs.begun > 0);
    cut();
    await until('the work ends', 120_000, async () => slow.runs.running === 0);
    await run.result;
    t.same(slow.runs, { begun: 1, running: 0, finished: 0 });
  });
}
