/** A cluster for tests of devices. */
import type { Mapping } from '../../model/device/device.ts';
import type { InlineSource } from '../../model/vm/vm.ts';
import type { Command } from '../command.ts';
import type { CommandResult } from '../command-result.ts';
import { SampleCluster, sampleSpec } from '../sample.ts';

/** A card in a slot. */
export function card(host = 'n1', slot = 1): Mapping {
  return { type: 'pci', host, functions: [{ address: `0000:0${slot}:00.0`, id: '10de:2504' }] };
}

/** A spec with devices or shares. */
export function using(source: Partial<InlineSource> = { devices: ['gpu'] }) {
  return sampleSpec({ source: { kind: 'inline', ...source } });
}

/** Three hosts. n1 has `gpu` and `films`, and the VM `a` holds `gpu`. */
export class DeviceCluster extends SampleCluster {
  /** Types of the commands that have changed something. */
  readonly effects = new Set<string>();

  constructor() {
    super();
    this.join('n2');
    this.join('n3');
    this.members([1, 2, 3]);
    for (const hostId of [1, 2, 3]) this.apply({ type: 'hostReachable', hostId, reachable: true });
    this.map('gpu', card());
    this.apply({
      type: 'devicePut',
      name: 'films',
      mappings: [{ type: 'folder', host: 'n1', path: '/srv/films' }],
      projects: ['default'],
    });
    this.create('a', using());
    this.assign('a');
  }

  override apply(command: Command): CommandResult {
    const result = super.apply(command);
    if (result.ok && result.changed) this.effects.add(command.type);
    return result;
  }

  map(name: string, mapping: Mapping, replace?: true): CommandResult {
    return this.apply({ type: 'deviceMap', name, mapping, ...(replace && { replace }) });
  }

  update(name: string, source: Partial<InlineSource>): CommandResult {
    return this.apply({ type: 'vmUpdate', name, spec: using(source), rebuild: false });
  }
}

/** Uses every command of devices. Returns the types of the commands that had an effect. */
export function playDevices(): ReadonlySet<string> {
  const lab = new DeviceCluster();
  lab.apply({ type: 'deviceRelease', name: 'gpu', hostId: 1, index: lab.update('a', {}).index });
  lab.apply({ type: 'deviceGrant', name: 'gpu', add: [], remove: ['default'] });
  lab.apply({ type: 'deviceDelete', name: 'gpu' });
  return lab.effects;
}
