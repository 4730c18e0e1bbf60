/** The flake's NixOS tests as far as they can be tested without nixpkgs. docs/internals/lab.md says what that leaves open. */
import { globSync } from 'node:fs';
import { basename, resolve } from 'node:path';
import { fileSchema } from '@n3x/agent/config/schema';
import t from 'tap';
import { CHECKS, type CheckHost, checksOf, evaluate, evaluateCheck } from '../nixos/checks/evaluate.ts';

const ROOT = resolve(import.meta.dirname, '..', '..');

for (const system of ['x86_64-linux', 'aarch64-linux']) {
  t.test(`${system} has a check for each file`, async (t) => {
    const files = globSync('nix/checks/*.nix', { cwd: ROOT }).map((file) => basename(file, '.nix'));
    t.same(evaluate(`builtins.attrNames ${checksOf(system)}`), [...files, 'package'].sort());
  });

  t.test(`on ${system}, each script has its hosts, and n3xd accepts their settings`, async (t) => {
    for (const check of CHECKS) {
      const { script, hosts } = evaluateCheck(check, system);
      t.same([...new Set(script.match(/\bn\d\b/g))].sort(), Object.keys(hosts), check);
      for (const [name, host] of Object.entries(hosts)) {
        t.has(host, { hasModule: true, hasDaemon: true, hasAddress: true }, `${check}: ${name}`);
        t.equal(fileSchema.safeParse(host.settings).error, undefined, `${check}: settings of ${name}`);
      }
    }
  });
}

t.test('the next system of each rollout differs as its check says, and has no next system itself', async (t) => {
  const changes: Readonly<Record<string, Partial<CheckHost>>> = {
    rollout: { services: { web: '/usr/bin/sleep infinity' }, environment: { GENERATION: 'next' } },
    'rollout-no-network': { hasAddress: false },
    'rollout-no-daemon': { hasModule: false, hasDaemon: false },
    'trial-boot': { hasDaemon: false, kernelParams: ['n3x.trial'] },
  };
  for (const [check, change] of Object.entries(changes)) {
    const { n2 } = evaluateCheck(check).hosts;
    t.strictSame(n2?.next, { ...n2, ...change, next: null }, check);
  }
});
