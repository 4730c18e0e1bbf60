/** The order of test files. A long file that begins last would leave the processor idle at the end. */

/** The files of each kind that take longest, roughly in that order. A name that no longer exists does no harm. */
const LONG: readonly string[] = [
  'packages/core/src/machine/apply.test.ts',
  'packages/agent/src/access/permissions.test.ts',
  'packages/core/src/control/membership-model.test.ts',
  'packages/sim/src/explore/explore.test.ts',
  'packages/cli/src/commands/rollout/rollout.test.ts',
  'tests/simulation/soak.test.ts',
  'tests/simulation/mutants.test.ts',
  'tests/simulation/explore.test.ts',
  'packages/agent/src/drivers/microvm/microvm-driver.test.ts',
  'tests/simulation/shrink.test.ts',
  'tests/compliance/fence/systemd.test.ts',
  'tests/compliance/fence/direct.test.ts',
  'packages/agent/src/drivers/microvm/health.test.ts',
  'packages/agent/src/drivers/system/system-driver.test.ts',
  'tests/hosts/rollouts.test.ts',
  'tests/hosts/trial-boots.test.ts',
  'tests/hosts/networks/guests.test.ts',
  'tests/hosts/hosts.test.ts',
  'tests/lab/lab.test.ts',
  'tests/e2e/replicas.test.ts',
  'tests/e2e/upgrade.test.ts',
  'tests/e2e/web-page.test.ts',
  'tests/e2e/volume-attach.test.ts',
  'tests/e2e/volumes.test.ts',
  'tests/e2e/whole-sets.test.ts',
  'tests/hosts/nixos.test.ts',
  'tests/hosts/flakes.test.ts',
  'tests/e2e/microvm.test.ts',
  'tests/e2e/login.test.ts',
  'tests/e2e/health.test.ts',
  'tests/e2e/failover-with-data.test.ts',
  'tests/e2e/pools.test.ts',
  'tests/e2e/lan.test.ts',
  'tests/e2e/wrong-input.test.ts',
  'tests/e2e/secrets.test.ts',
  'tests/e2e/recovery.test.ts',
];

/** Puts the long files first, and keeps the order of the others. */
export function longestFirst(files: readonly string[]): string[] {
  return [...LONG.filter((file) => files.includes(file)), ...files.filter((file) => !LONG.includes(file))];
}
