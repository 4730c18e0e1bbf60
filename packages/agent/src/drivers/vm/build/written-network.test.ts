import { mkdir, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { writeFlake } from '@n3x/core/guest/flake-writer';
import { type Allocation, vmSpecSchema } from '@n3x/core/model/vm/vm';
import t, { type Test } from 'tap';
import { exec } from '../../../base/exec.ts';
import { scratch } from '../../../base/test-scratch.ts';
import { NIX_CONFIG, TINY_GUEST } from '../test-host.ts';

t.setTimeout(300_000);

const spec = vmSpecSchema.parse({
  source: {
    kind: 'inline',
    interfaces: [{ type: 'user' }, { type: 'tap', network: 'lan', routed: true }, { type: 'tap', network: 'lan' }],
  },
});
const allocation: Allocation = {
  cid: 9,
  macs: ['02:00:00:00:00:00', '02:00:00:00:00:01', '02:00:00:00:00:02'],
  interfaceNames: ['n3x9x0', 'n3x9x1', 'n3x9x2'],
  hostPorts: [],
  addresses: [1, 2].map((position) => ({
    position,
    network: 'lan',
    dns: ['9.9.9.9', '2620:fe::fe'],
    ipv4: { address: `10.0.0.${position}`, prefix: 24, gateway: '10.0.0.254' },
    ipv6: { address: `fd00::${position}`, prefix: 64 },
  })),
};

/** What Nix makes of the flake for a VM with these inputs. */
async function evaluated(t: Test, ref: string, apply: string): Promise<unknown> {
  const directory = await scratch(t);
  const written = writeFlake({
    name: 'vm',
    uid: 'u',
    spec,
    allocation,
    system: 'x86_64-linux',
    nixpkgs: ref,
    microvm: ref,
  });
  const flake = join(directory, 'vm');
  for (const [file, text] of Object.entries(written.files)) {
    await mkdir(dirname(join(flake, file)), { recursive: true });
    await writeFile(join(flake, file), text);
  }
  const target = `path:${flake}#nixosConfigurations.vm.config`;
  const result = await exec(['nix', 'eval', '--json', '--no-write-lock-file', target, '--apply', apply], {
    timeoutMs: 60_000,
    env: { ...process.env, NIX_CONFIG: `extra-experimental-features = nix-command flakes\n${NIX_CONFIG}` },
  });
  t.equal(result.code, 0, result.stderr);
  return JSON.parse(result.stdout);
}

t.test('the tiny guest creates its tap before the route, in a valid shell script', async (t) => {
  const tapUp = String(await evaluated(t, TINY_GUEST, 'c: c.microvm.binScripts.tap-up'));
  t.match(tapUp, /^ip=ip\n/);
  const checked = await exec(['sh', '-n', '-c', tapUp], { timeoutMs: 5_000 });
  t.equal(checked.code, 0, checked.stderr);
  t.match(tapUp, /route replace 10\.0\.0\.1\/32 dev n3x9x1\n/);
  t.notMatch(tapUp, /n3x9x2/);
});
