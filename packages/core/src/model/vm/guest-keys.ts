/** The ssh keys of an image-based guest. They are on its disk, so a change of the spec alone removes none. */
import { sshKeyIdentity } from '../user/ssh-key.ts';
import type { VmSpec } from './vm.ts';

/** Reason in the status of a running VM while its guest agent changes its keys. */
export const CHANGING_KEYS = 'ChangingKeys';
/** Reason of a running VM whose guest still has its earlier keys. */
export const KEYS_PENDING = 'KeysPending';

/** The keys that a guest should have, and the keys that it must not have. */
export interface WantedKeys {
  /** Generation of the VM at the last change of its keys; 0 without one. */
  readonly generation: number;
  readonly keys: readonly string[];
  readonly removed: readonly string[];
}

/** The keys of a spec. */
export function keysOf({ source }: VmSpec): readonly string[] {
  return (source.kind === 'inline' && source.sshKeys) || [];
}

/** The `keys` that are not among `others`. Comments make no difference. */
export function keysWithout(keys: readonly string[], others: readonly string[]): string[] {
  const known = new Set(others.map(sshKeyIdentity));
  return keys.filter((key) => !known.has(sshKeyIdentity(key)));
}

/** Whether two specs let the same keys in. */
export function haveSameKeys(a: VmSpec, b: VmSpec): boolean {
  return keysWithout(keysOf(a), keysOf(b)).length + keysWithout(keysOf(b), keysOf(a)).length === 0;
}

/** Whether the guest's cloud-init seed sets the keys at every boot. */
export function setsKeysAtBoot({ source }: VmSpec): boolean {
  return source.kind === 'inline' && source.boot?.cloudInit === true && source.boot.os !== 'windows';
}

/** The parts of a VM that decide its keys. */
export interface KeySettings {
  readonly spec: VmSpec;
  readonly keyChange?: Omit<WantedKeys, 'keys'> | undefined;
}

/** Returns the keys that a VM's guest should have, and those that it must not have. */
export function wantedKeys({ spec, keyChange }: KeySettings): WantedKeys {
  return { generation: keyChange?.generation ?? 0, keys: keysOf(spec), removed: keyChange?.removed ?? [] };
}
