import { chmod, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { exec } from '../../../base/exec.ts';
import { scratch } from '../../../base/test-scratch.ts';
import { helperCommand } from './helper-script.ts';

t.test('interfaces are given to the user of the VMs, also where there is no user microvm', async (t) => {
  const directory = await scratch(t);
  const script = join(directory, 'tap-up');
  // The lines of microvm.nix's tap-up and macvtap-up that name a user, with echo for ip and chown.
  const lines = [
    "echo tuntap add name 'n3x1x0' mode tap user 'microvm' vnet_hdr",
    "echo 'microvm:kvm' /dev/tap7",
    'echo link set microvm up',
  ];
  await writeFile(script, `#!/bin/sh\nset -eu\n${lines.join('\n')}\n`);
  await chmod(script, 0o755);
  const printed = async (owner: Parameters<typeof helperCommand>[1]) =>
    (await exec(await helperCommand(script, owner), { timeoutMs: 10_000 })).stdout.split('\n');
  const uid = process.getuid?.();
  const gid = process.getgid?.();
  t.same(await printed(undefined), [
    `tuntap add name n3x1x0 mode tap user ${uid} vnet_hdr`,
    `${uid}:${gid} /dev/tap7`,
    'link set microvm up',
    '',
  ]);
  t.match(await printed({ uid: 990, gid: 991 }), ['tuntap add name n3x1x0 mode tap user microvm vnet_hdr']);
  await writeFile(script, '#!/bin/sh\necho nothing to change\n');
  t.same(await helperCommand(script, undefined), [script]);
});
