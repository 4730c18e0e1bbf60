import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { get } from 'node:http';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { sampleStorePath } from '@n3x/core/machine/netboot/sample';
import { NetbootCluster } from '@n3x/core/machine/netboot/test-cluster';
import t from 'tap';
import { scratch } from '../base/test-scratch.ts';
import { testPort } from '../transport/test-port.ts';
import type { BootServerHost } from './host.ts';
import { startBootHttp } from './http.ts';

t.test('it sends a trial only with a quorum, and no file but boot files', async (t) => {
  const lab = new NetbootCluster();
  const port = await testPort();
  const ipxe = await scratch(t);
  for (const name of ['snponly.efi', 'secret']) await writeFile(join(ipxe, name), name);
  lab.installNetboot();
  const { begin } = lab.rollOut(1, 2);
  lab.serve();
  lab.apply({ type: 'bootTrialAsk', hostId: 3, token: begin().index });
  let hasQuorum = false;
  const host: Partial<BootServerHost> = {
    hostId: 2,
    config: { interface: '', port, ipxe },
    state: () => lab.state,
    journal: { log: () => undefined, fatal: () => undefined },
    command: async (command) => {
      const result = hasQuorum ? lab.apply(command) : undefined;
      if (!result?.ok) throw new Error('refused');
      return result;
    },
  };
  const server = await startBootHttp(host as BootServerHost, '127.0.0.1');
  t.teardown(() => server.close().closeAllConnections());
  const read = async (path: string) => await text((await once(get({ host: '127.0.0.1', port, path }), 'response'))[0]);
  const boot = async () => /^kernel .* \/images\/(\d)/m.exec(await read('/boot/02-00-00-00-00-01/i386'))?.[1];

  t.equal(await boot(), '1');
  hasQuorum = true;
  t.same([await boot(), await boot()], ['2', '1']);
  t.equal(await read('/boot/02-00-00-00-00-09/x86_64'), '#!ipxe\nexit 1\n');
  t.equal(await read('/ipxe/snponly.efi'), 'snponly.efi');
  for (const path of [
    '/ipxe/secret',
    `/images/${'1'.repeat(32)}/../../..${ipxe}/secret`,
    `${ipxe}/secret`,
    sampleStorePath(1),
  ])
    t.equal(await read(path), '', path);
});
