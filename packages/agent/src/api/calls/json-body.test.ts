import { once } from 'node:events';
import { createServer, type IncomingMessage } from 'node:http';
import { connect } from 'node:net';
import { join } from 'node:path';
import t from 'tap';
import { scratch } from '../../base/test-scratch.ts';
import { readJsonBody } from './json-body.ts';

t.test('a body that arrived while the caller was checked is read, unless its client has left', async (t) => {
  const path = join(await scratch(t), 'socket');
  const server = createServer().listen(path);
  t.teardown(() => server.close());
  for (const hasLeft of [false, true]) {
    const client = connect(path);
    client.write('POST / HTTP/1.1\r\nhost: n3x\r\ncontent-type: application/json\r\ncontent-length: 3\r\n\r\n[1]');
    const [request] = (await once(server, 'request')) as [IncomingMessage];
    while (!request.complete) await new Promise(setImmediate);
    if (hasLeft) {
      client.destroy();
      await once(request.socket, 'close');
    }
    const results: unknown[] = [];
    const take = (result: unknown) => void results.push(result);
    readJsonBody(request, undefined, take, take);
    if (!request.destroyed) await once(request, 'close');
    t.same(results, hasLeft ? [] : [[1]]);
    client.destroy();
  }
});
