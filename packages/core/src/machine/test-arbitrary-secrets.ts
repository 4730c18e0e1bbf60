/** Commands about secrets, for tests. The state machine never opens anything, so keys and values are made up. */
import * as fc from 'fast-check';
import type { Wrap } from '../model/secret/secret.ts';
import type { Command } from './command.ts';
import { sampleSpec } from './sample.ts';
import type { ClusterState } from './state/state.ts';

/** The recipient of a host's nth key. Both numbers are below 8. */
export function sampleRecipient(hostId: number, nth = 0): string {
  return `age1${hostId + 2}${nth + 2}`.padEnd(62, 'q');
}

/** Wraps for the newest keys of these hosts, whether or not they may read. */
export function sampleWraps(state: ClusterState, hostIds: readonly number[]): Wrap[] {
  return hostIds.map((hostId) => ({
    hostId,
    recipient: state.host(hostId)?.sealKeys?.[0] ?? sampleRecipient(hostId),
    key: 'k',
  }));
}

/** Sets a new value, with wraps for these hosts. */
export function sampleSecret(state: ClusterState, name: string, hostIds = [1]): Command & { type: 'secretSet' } {
  const value = {
    sealed: { clusterId: '0'.repeat(32), data: `at ${state.index}` },
    wraps: sampleWraps(state, hostIds),
  };
  const baseIndex = state.table('secret').get(name)?.changedIndex ?? 0;
  return { type: 'secretSet', name, rotate: false, draft: { baseIndex, value } };
}

/** Random commands. Most of them fit the state. */
export const arbitrarySecretCommand: fc.Arbitrary<(state: ClusterState) => Command> = fc
  .record({
    kind: fc.constantFrom('set', 'delete', 'deliver', 'wrap', 'recovery', 'keys', 'use', 'bmc'),
    name: fc.constantFrom('pw', 'pw', 'pw', 'shop.pw'),
    hostId: fc.integer({ min: 1, max: 4 }),
    nth: fc.nat(3),
  })
  .map(({ kind, name, hostId, nth }) => (state: ClusterState): Command => {
    if (state.host(1)?.sealKeys === undefined)
      return { type: 'hostSealKeys', hostId: 1, sealKeys: [sampleRecipient(1)] };
    const secret = state.table('secret').get(name);
    if (secret === undefined || kind === 'set') return sampleSecret(state, name, [1, hostId]);
    switch (kind) {
      case 'delete':
        return { type: 'secretDelete', name, draft: { baseIndex: secret.changedIndex } };
      case 'deliver':
        return { type: 'secretDeliver', name, hosts: nth === 0 ? 'all' : [`n${hostId}`] };
      case 'wrap':
        return {
          type: 'secretWrap',
          secrets: [{ name, valueIndex: secret.valueIndex, wraps: sampleWraps(state, [0, 1, hostId]) }],
        };
      case 'recovery':
        return { type: 'secretRecovery', recipient: sampleRecipient(0, nth % 2), replace: hostId > 1 };
      case 'keys': {
        const sealKeys = [...new Set([sampleRecipient(hostId, nth), ...(state.host(hostId)?.sealKeys ?? [])])];
        return { type: 'hostSealKeys', hostId, sealKeys };
      }
      case 'bmc': {
        const method = { type: 'ipmi', address: `bmc${nth}.test`, port: 623, user: 'n3x', secret: name } as const;
        return { type: 'hostPowerMethod', name: `n${hostId}`, method: nth === 0 ? null : method };
      }
      case 'use':
        return {
          type: 'vmCreate',
          name: name.replace('pw', 'web'),
          uid: `s${state.index}`,
          spec: sampleSpec({ secrets: ['pw'] }),
          power: 'running',
        };
    }
  });
