/** Commands about secrets, for tests. The state machine never opens anything, so keys and values are made up. */

import * as fc from 'fast-check';
import type { BackupTarget, TargetKeys } from '../model/backup/backup-target.ts';
import type { Wrap } from '../model/secret/secret.ts';
import type { BackupCommand } from './backup/commands.ts';
import { unusedKeys } from './backup/keys.ts';
import type { Command } from './command.ts';
import { sampleSpec } from './sample.ts';
import type { NewTargetSecret, SecretCommand } from './secret/commands.ts';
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

/** A new secret of a backup target, with wraps for these hosts. */
export function sampleTargetSecret(state: ClusterState, hostIds = [1], nth = 0): NewTargetSecret {
  const name = `_target.${(state.index * 2 + nth).toString(16).padStart(16, '0')}`;
  return { name, sealed: { clusterId: '0'.repeat(32), data: 'keys' }, wraps: sampleWraps(state, hostIds) };
}

/** The keys of a target that has its own key in this secret. */
export function sampleKeys(secret: string, more: Partial<TargetKeys> = {}): TargetKeys {
  return { secret, masterHash: '0'.repeat(16), own: ['key'], copied: [], ...more };
}

/** Gives a target new keys, with a secret for agent hosts if `forAgents` is set. */
export function sampleKeyChange(
  state: ClusterState,
  { name, settings, keys, recipient }: BackupTarget,
  more: Partial<TargetKeys> = {},
  forAgents = false,
): BackupCommand<'backupTargetKeys'> {
  const own = sampleTargetSecret(state);
  const second = sampleTargetSecret(state, [1], 1);
  const draft = {
    base: { settings, ...(keys && { keys }), ...(recipient && { recipient }) },
    settings,
    keys: sampleKeys(own.name, { ...more, ...(forAgents && { forAgents: second.name }) }),
    values: forAgents ? [own, second] : [own],
    isNewKey: more.retiring !== undefined,
  };
  return { type: 'backupTargetKeys', name, draft };
}

/** The next command in the life of the target `keyed`. */
function sampleKeyCommand(state: ClusterState, hostId: number, nth: number): Command {
  const name = 'keyed';
  const target = state.table('backuptarget').get(name);
  if (target === undefined) {
    const [stored] = unusedKeys(state);
    if (stored === undefined)
      return { type: 'backupKeysStore', target: name, value: sampleTargetSecret(state, [1, hostId]) };
    return {
      type: 'backupTargetAdd',
      name,
      settings: { repository: '/keyed' },
      draft: { keys: sampleKeys(stored.name) },
    };
  }
  if (nth === 0) return { type: 'backupTargetRemove', name };
  if (nth === 1) {
    const report = target.keys?.retiring
      ? ({ type: hostId > 2 ? 'seen' : 'retired' } as const)
      : ({ type: 'failed', message: 'it is read-only' } as const);
    return { type: 'backupKeysReport', name, secret: target.keys?.secret, report };
  }
  if (nth === 2) return sampleKeyChange(state, target, { retiring: 1, unseen: true }, hostId > 2);
  return { ...sampleKeyChange(state, target, {}, hostId > 2), type: 'backupKeysRenew' };
}

/** A host has read the credential `/run/agenix/key` of a VM, and has sealed it for these hosts. */
export function sampleCarry(
  state: ClusterState,
  name: string,
  hostId: number,
  hostIds = [1],
): SecretCommand<'secretCarry'> {
  const { uid = '', carried } = state.vm(name) ?? {};
  const path = '/run/agenix/key';
  const value = {
    sealed: { clusterId: '0'.repeat(32), data: `at ${state.index}` },
    wraps: sampleWraps(state, hostIds),
  };
  return {
    type: 'secretCarry',
    name,
    uid,
    baseIndex: carried?.index ?? 0,
    hostId,
    asked: [{ type: 'file', path }],
    paths: [path],
    value,
  };
}

/** The next command in the life of the VM `carrier`. */
function nextCarryCommand(state: ClusterState, hostId: number, nth: number): Command {
  const name = 'carrier';
  const vm = state.vm(name);
  const spec = sampleSpec(nth === 0 && vm !== undefined ? {} : { carrySecrets: true });
  if (vm === undefined) return { type: 'vmCreate', name, uid: `c${state.index}`, spec, power: 'running' };
  if (nth === 0 || vm.spec.carrySecrets === undefined) return { type: 'vmUpdate', name, rebuild: false, spec };
  return sampleCarry(state, name, vm.assignment?.hostId ?? hostId, [1, hostId]);
}

/** Random commands. Most of them fit the state. */
export const arbitrarySecretCommand: fc.Arbitrary<(state: ClusterState) => Command> = fc
  .record({
    kind: fc.constantFrom(
      'set',
      'delete',
      'deliver',
      'wrap',
      'recovery',
      'keys',
      'use',
      'bmc',
      'target',
      'target',
      'carry',
    ),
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
      case 'target':
        return sampleKeyCommand(state, hostId, nth);
      case 'carry':
        return nextCarryCommand(state, hostId, nth);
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
