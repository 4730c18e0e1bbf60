import t from 'tap';
import { whyMustStay } from '../../machine/move/moving.ts';
import { vmWarnings } from '../../machine/warning/warnings.ts';
import type { ObservedVm } from '../../ports/driver.ts';
import { Host } from './model-host.test-data.ts';

const OWN = '/nix/store/web-1';
const OTHER = '/nix/store/other';

/** A running VM, and a function that changes its links. `built` is the runner that n3x has built last. */
function setUp() {
  const host = new Host();
  host.run();
  host.settle();
  host.driver.boot();
  const found = host.driver.observe();
  const link = (currentRunner: string, bootedRunner: string, built = OWN) => {
    const changed: Partial<ObservedVm> = {
      currentRunner,
      bootedRunner,
      evaluated: { vcpu: 1, memoryMib: 128, disks: 0 },
      ...(built === currentRunner && { built: { runner: built, pins: [] } }),
    };
    host.driver.observe = () => found.map((vm) => ({ ...vm, ...changed }));
    host.settle();
    const { foreignRunner, evaluated } = host.vm().status;
    return [foreignRunner, evaluated?.disks];
  };
  link(OWN, OWN);
  return { host, link };
}

t.test('a foreign runner counts while it is installed or booted, and its disks are unknown', async (t) => {
  const { link } = setUp();
  t.strictSame(link(OTHER, OWN), [OTHER, undefined]);
  t.strictSame(link(OTHER, OTHER), [OTHER, undefined]);
  t.strictSame(link(OWN, OTHER), [OTHER, undefined]);
  t.strictSame(link(OWN, OWN), [undefined, 0]);
  link(OTHER, OTHER);
  t.strictSame(link(OTHER, OTHER, OTHER), [undefined, 0], 'n3x has built the same');
});

t.test('it is a warning, and stops even a VM without data from moving', async (t) => {
  const { host, link } = setUp();
  link(OTHER, OWN);
  const { state } = host.cluster;
  t.same(
    vmWarnings(state, host.vm(), 0).map(({ code }) => code),
    ['ForeignRunner'],
  );
  for (const cause of ['migrate', 'drain', 'rebalance'] as const)
    t.match(whyMustStay(state, host.vm(), cause)?.message, /vm update web --rebuild/);
});

t.test('an event tells when the VM has lost it with its directory', async (t) => {
  const { host, link } = setUp();
  const count = () => [...host.cluster.state.events()].filter(({ reason }) => reason === 'RunnerReverted').length;
  link(OTHER, OTHER);
  link(OWN, OWN);
  link(OTHER, OTHER);
  t.equal(count(), 0);
  host.driver.vms.clear();
  Reflect.deleteProperty(host.driver, 'observe');
  host.settle();
  t.equal(count(), 1);
});
