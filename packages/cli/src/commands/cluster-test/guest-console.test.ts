import { PassThrough } from 'node:stream';
import t, { type Test } from 'tap';
import { Context } from '../../invocation/context.ts';
import { Deadline } from '../../sdk/client/deadline.ts';
import { ApiDouble } from '../../testing/api-double.ts';
import { GuestConsole } from './guest-console.ts';

/** A console whose guest answers each line with pieces of output. Without any, the connection ends. */
async function consoleOf(t: Test, answer: (id: string, count: number) => string[]) {
  const api = await ApiDouble.start(t);
  const ids: string[] = [];
  api.onConsole = (stream) =>
    stream.on('data', async (line: Buffer) => {
      const [id = ''] = line.toString().split(' ');
      const pieces = answer(id, ids.push(id));
      if (pieces.length === 0) stream.end();
      for (const piece of pieces) await new Promise((resolve) => stream.write(piece, () => setImmediate(resolve)));
    });
  const stream = new PassThrough();
  const interrupted = new AbortController().signal;
  const terminal = { stdin: stream, stdout: stream, stderr: stream, env: {}, cwd: '/', startedAtMs: 0, interrupted };
  const guest = new GuestConsole(new Context(terminal, { socket: api.socket, output: 'json', color: false }), 'web');
  t.teardown(() => guest.close());
  return { ids, ask: (request: string, ms = 60_000) => guest.ask(request, new Deadline(ms)) };
}

t.test('an answer is found in pieces, among other output and earlier answers', async (t) => {
  const { ask } = await consoleOf(t, (id) => [
    'n3x-test 0 ok old ;\r\n[ 1.0] noise\r\n',
    `n3x-test ${id} ok 1`,
    '2 kvm  ;\r\n',
  ]);
  t.same(await ask('boot'), ['12', 'kvm']);
});

t.test('after a lost connection, the request is repeated with its id, so that it runs once', async (t) => {
  const { ask, ids } = await consoleOf(t, (id, count) => (count === 1 ? [] : [`n3x-test ${id} ok  ;\r\n`]));
  t.same(await ask('serve'), []);
  t.same(ids, [ids[0], ids[0]]);
});

t.test('a failure and silence are errors', async (t) => {
  const failing = await consoleOf(t, (id) => [`n3x-test ${id} failed dd: I/O error  ;\r\n`]);
  await t.rejects(failing.ask('write'), { code: 'N3X_DRIVER', message: '"write" failed in the guest: dd: I/O error' });
  const silent = await consoleOf(t, () => ['\r\n']);
  await t.rejects(silent.ask('address 10.0.0.2/24 1430', 50), { code: 'N3X_TIMEOUT', message: /answer "address"/ });
});
