import { once } from 'node:events';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { mock } from 'node:test';
import t from 'tap';
import { scratchDirectory } from '../../testing/api-double.ts';
import { ConnectionError } from '../errors/connection-error.ts';
import { ApiClient } from './api-client.ts';

t.test('a busy host has until --timeout to open a stream', async (t) => {
  const socket = join(scratchDirectory(t), 'api.sock');
  const server = createServer().listen(socket);
  t.teardown(() => server.close().closeAllConnections());
  const openAfterMinute = async (timeoutMs?: number) => {
    mock.timers.enable({ apis: ['setTimeout'] });
    try {
      const opened = new ApiClient([socket], undefined, { timeoutMs }).stream('getMetrics', {
        signal: new AbortController().signal,
      });
      const [, response] = await once(server, 'request');
      mock.timers.tick(60_000);
      response.end();
      return (await opened).status;
    } finally {
      mock.timers.reset();
    }
  };
  await t.rejects(openAfterMinute(), ConnectionError);
  t.equal(await openAfterMinute(600_000), 200);
});
