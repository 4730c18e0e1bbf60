/** A failover of a VM whose flake is slow and gone, on three hosts with their own Nix stores. */
import type { VmView } from '@n3x/core/api/schemas';
import { until } from '../e2e/until.ts';
import type { Host } from './host.ts';
import type { Lab } from './lab.ts';

/** Name of the VM. */
export const SLOW_VM = 'slow';
const FLAKE = '/srv/slow';
const WAIT_MS = 600_000;

/** The tiny guest. Its evaluation waits for one slow derivation, and another one copies its runner. */
function flakeText(seconds: number): string {
  return `{
  outputs = _:
    let
      slow = name: script: derivation {
        inherit name;
        system = "x86_64-linux";
        builder = "/bin/sh";
        args = [ "-c" "/bin/sleep ${seconds / 2}; \${script}" ];
      };
      guest = { networking.hostName = "slow"; microvm.mem = import (slow "slow-evaluation" "echo 160 >$out"); };
      inherit (import ./nixos-system.nix { system = "x86_64-linux"; modules = [ (import ./microvm-module.nix) guest ]; }) config;
      declaredRunner = slow "slow-runner" "/bin/cp -r \${config.microvm.declaredRunner} $out";
    in
    {
      nixosConfigurations.slow.config = config // { microvm = config.microvm // { inherit declaredRunner; }; };
    };
}
`;
}

/** Runs n3xctl with patience for a busy machine. Throws when it fails. */
export function ctl(host: Host, args: readonly string[]): Promise<string> {
  return host.must(['n3xctl', ...args, '--timeout', '120s'], { timeoutMs: WAIT_MS });
}

/** Waits until the VM, as `host` sees it, passes a test. */
export async function slowVm(host: Host, what: string, passes: (vm: VmView) => boolean): Promise<VmView> {
  let last: VmView | undefined;
  return await until(what, WAIT_MS, async () => {
    last = await host.ask<VmView>(`/v1/vms/${SLOW_VM}`);
    return passes(last) && last;
  }).catch((cause: unknown) => {
    throw new Error(`not in time: ${what}: ${JSON.stringify([last?.status, last?.standby])}`, { cause });
  });
}

/** Writes the flake on one host, and returns its directory. */
export async function writeSlowFlake(host: Host, seconds: number): Promise<string> {
  await host.must(['cp', '-r', '/opt/n3x/lib/n3x/examples/tiny-guest', FLAKE]);
  await host.write({ [`${FLAKE.slice(1)}/flake.nix`]: flakeText(seconds) });
  return FLAKE;
}

/** Starts the VM on n1 from a flake that takes `seconds`, and deletes the flake. Waits until n2 and n3 are ready. */
export async function createSlowVm(lab: Lab, seconds: number): Promise<VmView> {
  const n1 = lab.host('n1');
  await writeSlowFlake(n1, seconds);
  // Only n1 has the flake.
  for (const name of ['n2', 'n3']) await ctl(n1, ['host', 'cordon', name]);
  await ctl(n1, ['vm', 'create', SLOW_VM, '--flake', `path:${FLAKE}#slow`, '--failover', 'restart']);
  await slowVm(n1, 'its process runs', ({ status }) => status.pid !== undefined);
  await n1.must(['rm', '-r', FLAKE]);
  for (const name of ['n2', 'n3']) await ctl(n1, ['host', 'uncordon', name]);
  return await slowVm(n1, 'two hosts are ready', ({ standby }) => standby?.ready.length === 2);
}

/** Whatever an evaluation of the flake leaves in a host's store. */
export async function evaluated(host: Host): Promise<string[]> {
  const paths = (await host.must(['ls', '/nix/store'])).split('\n');
  return paths.filter((path) => /(?:\.drv|-source|-slow-evaluation)$/.test(path));
}

/** Cuts the power of the VM's host. Returns the VM once its process runs elsewhere, and the time until n3x said so. */
export async function failOver(lab: Lab, { hostName }: VmView): Promise<{ vm: VmView; ms: number }> {
  const witness = lab.host(hostName === 'n2' ? 'n3' : 'n2');
  const began = performance.now();
  await lab.host(hostName ?? '').crash();
  const runsElsewhere = (vm: VmView): boolean => vm.hostName !== hostName && vm.status.pid !== undefined;
  return { vm: await slowVm(witness, 'its process runs elsewhere', runsElsewhere), ms: performance.now() - began };
}
