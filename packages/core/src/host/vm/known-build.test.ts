import t from 'tap';
import { sampleSpec } from '../../machine/sample.ts';
import type { DriverVm } from '../../ports/driver.ts';
import { Host } from './model-host.test-data.ts';
import { driverVm } from './want.ts';

const role = 'nixpkgs' as const;
const PINS = [{ ref: 'github:NixOS/nixpkgs', role, locked: `github:NixOS/nixpkgs/${'a'.repeat(40)}` }];
const LATER = [{ ref: 'github:NixOS/nixpkgs', role, locked: `github:NixOS/nixpkgs/${'b'.repeat(40)}` }];

/** The host's driver says what its runner was built from. */
function tell(host: Host, pins: typeof PINS, more: { stateVersion?: string } = {}): void {
  const { vms } = host.driver;
  const observe = host.driver.observe.bind(host.driver);
  host.driver.observe = () =>
    observe().map((vm) => {
      const runner = vms.get(vm.name)?.currentRunner;
      return runner === undefined ? vm : { ...vm, built: { runner, pins, ...more } };
    });
  host.driver.boot();
  host.settle();
  host.driver.observe = observe;
}

function told(host: Host): Pick<DriverVm, 'made' | 'pins'> {
  const { made, pins } = driverVm(host.vm(), 1);
  return { ...(made === undefined ? {} : { made }), ...(pins === undefined ? {} : { pins }) };
}

t.test('every host is told what a build was made from, and a new one only what its references were', (t) => {
  const host = new Host();
  host.run();
  t.same(told(host), {});
  host.settle();
  tell(host, PINS);
  t.match(host.vm().status.built, { runner: '/nix/store/web-1', pins: PINS, generation: 1, rebuilds: 0 });
  t.match(told(host), { pins: PINS, made: { runner: '/nix/store/web-1', pins: PINS } });

  host.cluster.apply({ type: 'vmUpdate', name: 'web', spec: sampleSpec({ memoryMib: 300 }), rebuild: false });
  t.same(told(host), { pins: PINS }, 'more memory brings no newer packages');
  host.settle();
  tell(host, PINS);
  t.match(told(host), { made: { runner: '/nix/store/web-2' } });
  t.end();
});

t.test('to build anew is to look again, and to go back brings what was there', (t) => {
  const host = new Host();
  host.run();
  host.settle();
  tell(host, PINS);
  host.cluster.apply({ type: 'vmUpdate', name: 'web', spec: host.vm().spec, rebuild: true });
  t.same(told(host), {});
  host.settle();
  tell(host, LATER);
  t.match(told(host), { pins: LATER, made: { runner: '/nix/store/web-2' } });

  host.cluster.apply({ type: 'vmRollback', name: 'web' });
  t.match(told(host), { pins: PINS, made: { runner: '/nix/store/web-1' } });
  host.settle();
  tell(host, PINS);
  host.cluster.apply({ type: 'vmUpdate', name: 'web', spec: sampleSpec({ memoryMib: 300 }), rebuild: false });
  t.same(told(host), { pins: PINS });
  t.end();
});

t.test('a rebuild drops the references of a guest, but not its state version', (t) => {
  const host = new Host();
  host.run();
  host.cluster.apply({
    type: 'vmUpdate',
    name: 'web',
    spec: sampleSpec({ source: { kind: 'inline' } }),
    rebuild: false,
  });
  host.settle();
  tell(host, PINS, { stateVersion: '25.05' });
  host.cluster.apply({ type: 'vmUpdate', name: 'web', spec: host.vm().spec, rebuild: true });
  t.same(told(host), {});
  t.equal(driverVm(host.vm(), 1).stateVersion, '25.05');
  t.end();
});
