import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { PassThrough, Writable } from 'node:stream';
import t from 'tap';
import { WebSocket } from 'ws';
import { bridge } from './bridge.ts';

const FRAMES = 20;

t.test('frames that arrive together leave a turn of the event loop to heartbeats between them', async (t) => {
  let turn = 0;
  const count = (): void => {
    turn++;
    counter = setImmediate(count);
  };
  let counter = setImmediate(count);
  t.teardown(() => clearImmediate(counter));

  const turns: number[] = [];
  const input = new Writable({
    write: (_bytes, _encoding, done) => {
      turns.push(turn);
      done();
    },
  });
  const server = createServer().on('upgrade', (request, socket, head) =>
    bridge(request, socket, head, {
      open: async () => ({ input, output: new PassThrough(), explainEnd: () => undefined }),
      failureOf: (error) => ({ code: 'N3X_INTERNAL', message: String(error) }),
    }),
  );
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.teardown(() => void server.close());

  const page = new WebSocket(`ws://127.0.0.1:${(server.address() as AddressInfo).port}`);
  await once(page, 'message');
  for (let frame = 0; frame < FRAMES; frame++) page.send(Buffer.alloc(100));
  page.close();
  await once(input, 'close');

  t.equal(turns.length, FRAMES, 'all arrive before the end');
  t.equal(new Set(turns).size, FRAMES);
});
