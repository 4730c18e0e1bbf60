import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import type { RolloutCheck } from '@n3x/core/model/rollout/rollout';
import t from 'tap';
import { childEnvironment, exec } from '../../base/exec.ts';
import { checkHost } from './checks.ts';
import { ChangeRecord } from './record.ts';
import { TestNixos } from './test-nixos.ts';
import { Units } from './units.ts';

t.test('each check says what is missing, until all pass', async (t) => {
  await using host = await TestNixos.create();
  let status = 503;
  const server = createServer((_, response) => response.writeHead(status).end()).listen(0, '127.0.0.1');
  t.teardown(() => server.close());
  await once(server, 'listening');
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/ok`;
  const checks: RolloutCheck[] = [
    { type: 'unit', unit: 'sshd.service' },
    { type: 'command', argv: ['test', '-e', `${host.directory}/ready`] },
    { type: 'http', url },
  ];
  const change = host.change();
  await host.perform({ type: 'arm', change });
  await host.perform({ type: 'activate', change });
  const record = await ChangeRecord.read(host.places);
  if (record === undefined) throw new Error('there is no record');
  const units = new Units(childEnvironment({ PATH: host.places.path }));
  const result = checkHost({ places: host.places, units, exec }, record, checks, new AbortController().signal);
  const reason = async (text: RegExp): Promise<void> => {
    while (!text.test((await record.text('reason')) ?? '')) await new Promise((resolve) => setTimeout(resolve, 50));
  };
  await reason(/test -e .*ready: exit code 1/);
  await host.write('ready', '');
  await reason(/\/ok answers 503/);
  status = 302;
  t.same(await result, { ok: true, message: '' });
});
