/** Example objects and a small harness around `apply`, for tests and benchmarks. */

import { assert } from '../base/assert.ts';
import { type HostFacts, type HostSettings, NETWORKS, NIXOS } from '../model/host/host.ts';
import { POLICY_LANGUAGE } from '../model/user/user.ts';
import { type VmSpec, type VmSpecInput, vmSpecSchema } from '../model/vm/vm.ts';
import { applyProposal } from './apply.ts';
import { BOOTSTRAP_POSITION, bootstrapRecords } from './bootstrap.ts';
import { COMMAND_FORMATS, type Command } from './command.ts';
import type { CommandResult } from './command-result.ts';
import { applyConfState } from './host/membership.ts';
import { STATE_LIMITS, type StateLimits } from './state/history.ts';
import { encodeRecord, readRecord } from './state/record-codec.ts';
import { ClusterState } from './state/state.ts';
import type { Changes } from './state/transaction.ts';

/** Wall clock at the start of every example, ms since 1970. */
export const SAMPLE_START_MS = 1_700_000_000_000;

/** Facts of a host with 8 CPUs and 16 GiB. */
export function sampleFacts(changes: Partial<HostFacts> = {}): HostFacts {
  return {
    system: 'x86_64-linux',
    vcpu: 8,
    memoryMib: 16_384,
    features: ['kvm', NIXOS, NETWORKS],
    kernel: '6.12.0',
    n3xVersion: '0.1.0',
    policyLanguage: POLICY_LANGUAGE,
    commandFormats: [...COMMAND_FORMATS],
    fence: { works: true, message: 'armed' },
    ...changes,
  };
}

/** Settings of a server without reserved resources. */
export function sampleSettings(changes: Partial<HostSettings> = {}): HostSettings {
  return { role: 'server', labels: {}, capacity: {}, reserve: { vcpu: 0, memoryMib: 0 }, ...changes };
}

/** A spec with one forwarded port, plus the given changes. */
export function sampleSpec(changes: Partial<VmSpecInput> = {}): VmSpec {
  return vmSpecSchema.parse({
    source: { kind: 'inline', interfaces: [{ type: 'user' }], forwards: [{ guestPort: 80 }] },
    ...changes,
  });
}

/** Records of a cluster `lab` whose only host is `n1`. */
export function sampleRecords(): (readonly [string, Uint8Array])[] {
  return bootstrapRecords({
    clusterId: '0123456789abcdef0123456789abcdef',
    clusterName: 'lab',
    atMs: SAMPLE_START_MS,
    host: {
      name: 'n1',
      uid: 'host-1',
      peerId: 'peer-1',
      addresses: ['/ip4/192.0.2.1/tcp/7400'],
      settings: sampleSettings(),
      facts: sampleFacts(),
    },
  });
}

/** Applies commands one by one to a cluster that starts from {@link sampleRecords}. */
export class SampleCluster {
  readonly state: ClusterState;
  /** What the last command changed. */
  last: Changes = { changes: [], objectChanges: [] };

  /** Starts from `state` if it is given. */
  constructor(limits: StateLimits = STATE_LIMITS, state?: ClusterState) {
    this.state = state ?? ClusterState.fromRecords(BOOTSTRAP_POSITION.index, sampleRecords(), limits);
  }

  /** Applies a command, one second after the previous one by wall clock. */
  apply(command: Command, options: { requestId?: string; atMs?: number } = {}): CommandResult {
    const index = this.state.index + 1;
    const outcome = applyProposal(
      this.state,
      { index, term: 1 },
      {
        format: COMMAND_FORMATS[1],
        requestId: options.requestId ?? `r${index}`,
        atMs: options.atMs ?? SAMPLE_START_MS + index * 1000,
        command,
      },
    );
    assert(outcome.type === 'applied', 'the format is one that is supported');
    // What is stored must be readable: a host that cannot read a record does not start.
    for (const [key, value] of outcome.changes) if (value !== null) readRecord(key, encodeRecord(value));
    this.last = { changes: outcome.changes, objectChanges: outcome.objectChanges };
    return outcome.result;
  }

  /** Creates a VM. */
  create(name: string, changes: Partial<VmSpecInput> = {}): CommandResult {
    return this.apply({ type: 'vmCreate', name, uid: `uid-${name}`, spec: sampleSpec(changes), power: 'running' });
  }

  /** Assigns a VM in its current state. */
  assign(name: string, hostId = 1): CommandResult {
    const vm = this.state.vm(name);
    assert(vm !== undefined, `${name} is there`);
    return this.apply({ type: 'vmAssign', name, uid: vm.uid, hostId, baseIndex: vm.modifiedIndex });
  }

  /** Adds a host with a new token. It stays `joining` until a configuration change includes it. */
  join(name: string, changes: { settings?: Partial<HostSettings>; facts?: Partial<HostFacts> } = {}): CommandResult {
    const id = String(this.state.index + 1).padStart(16, '0');
    const secretHash = 'ab'.repeat(32);
    this.apply({ type: 'tokenCreate', id, secretHash, expiresAtMs: SAMPLE_START_MS + 1e9 });
    return this.apply({
      type: 'hostJoin',
      tokenId: id,
      secretHash,
      peerId: `peer-${name}`,
      uid: `host-${name}`,
      name,
      addresses: [],
      settings: sampleSettings(changes.settings),
      facts: sampleFacts(changes.facts),
    });
  }

  /** Applies a change of the Raft configuration, after which exactly these hosts are voters and learners. */
  members(voters: number[], learners: number[] = []): void {
    const confState = { voters, votersOutgoing: [], learners, learnersNext: [], autoLeave: false };
    applyConfState(this.state, this.state.index + 1, confState);
  }
}
