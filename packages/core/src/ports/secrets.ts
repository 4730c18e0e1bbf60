/**
 * The port for the cryptography and the files of secrets. No plain value, data key or private key passes through it. A
 * wrap is a secret's data key, encrypted so that only one reader, such as a host, can open it. A recipient is the
 * public half of a seal key. `valueIndex` is the Raft index at which a secret's value was set.
 */
import type { SecretSource } from '../model/secret/carried.ts';
import type { Secret, Wrap } from '../model/secret/secret.ts';

/** A secret, and the readers that need a wrap of it. */
export interface WrapOrder {
  readonly secret: Secret;
  readonly missing: readonly Omit<Wrap, 'key'>[];
}

/** The sources of a VM with `carrySecrets`, and how to seal them. */
export interface ReadOrder extends Pick<Secret, 'name' | 'version'> {
  readonly uid: string;
  /** All VMs whose sources this host reads. The driver need not watch those of others any more. */
  readonly ownUids: readonly string[];
  readonly sources: readonly SecretSource[];
  readonly clusterId: string;
  /** The last copy. A source that cannot be read is taken from it. */
  readonly previous: Secret | undefined;
  /** Whether to seal files that equal the last copy. */
  readonly isForced: boolean;
  readonly readers: readonly Omit<Wrap, 'key'>[];
}

/** The result of such an order. */
export interface SourcesRead {
  /** The sources that the copy has. */
  readonly paths: readonly string[];
  /** One line about the first source that could not be read. */
  readonly message?: string | undefined;
  /** The new copy. Absent if the last one stays, or if it would be empty. */
  readonly value?: { readonly sealed: Secret['sealed']; readonly wraps: Wrap[] } | undefined;
}

/** Work for the driver. */
export type SecretAction =
  /** Changes nothing. The driver is idle before its first action, and observes the host from then on. */
  | { readonly type: 'look' }
  | { readonly type: 'readKeys' }
  /**
   * Generates a seal key, which becomes the newest. Not idempotent: each action adds a key. A key is durable before it
   * is observed.
   */
  | { readonly type: 'addKey' }
  | { readonly type: 'dropKeys'; readonly recipients: readonly string[] }
  | { readonly type: 'wrap'; readonly orders: readonly WrapOrder[] }
  /** A file keeps its old value if the new one cannot be written. */
  | { readonly type: 'writeFiles'; readonly secrets: readonly Secret[] }
  /** Reads and seals a VM's sources. `secretSourcesChanged` tells of their next change, once. */
  | { readonly type: 'readSources'; readonly order: ReadOrder }
  /** Changes the copy that the guest of this VM has, in place. */
  | { readonly type: 'renewCopy'; readonly name: string; readonly secret: Secret }
  | { readonly type: 'removeFiles' | 'removeDisks' | 'removeCopies'; readonly names: readonly string[] };

/**
 * The lane (queue) of each action type. The worker runs one action per lane at a time. A VM's disk with secrets is
 * never written ahead of an earlier removal of it.
 */
export const SECRET_LANES = {
  look: 'look',
  readKeys: 'keys',
  addKey: 'keys',
  dropKeys: 'keys',
  wrap: 'wraps',
  writeFiles: 'files',
  removeFiles: 'files',
  removeDisks: 'disks',
  readSources: 'sources',
  renewCopy: 'copies',
  removeCopies: 'copies',
} as const satisfies Record<SecretAction['type'], string>;

/** What a host has. Files and disks outlive n3xd, but not a reboot. */
export interface FoundSecrets {
  /** The recipients of its seal keys, newest first. Undefined until they were read. */
  readonly keys: readonly string[] | undefined;
  /** The secrets that the host itself has as files. `valueIndex` is undefined for a file that an earlier n3xd wrote. */
  readonly files: readonly { readonly name: string; readonly valueIndex: number | undefined }[];
  /** The VMs that have a disk with secrets. The VM driver has that disk written at each start. */
  readonly disks: readonly string[];
  /** The VMs whose guests have a copy of their carried secrets. The VM driver has it written at each start. */
  readonly copies?: readonly { readonly name: string; readonly valueIndex: number }[];
}

/** New wraps of one version of a secret. */
export interface Wrapped {
  readonly name: string;
  readonly valueIndex: number;
  readonly wraps: Wrap[];
}

/** The outcome of an action. A secret that fails does not block the other secrets of the action. */
export interface SecretOutcome {
  /** One line about the first thing that has failed. */
  readonly failure?: string | undefined;
  /**
   * After a `wrap` action: the secrets that could be opened. A reader is left out only if its recipient is not valid.
   */
  readonly wrapped?: readonly Wrapped[];
  /** After a `readSources` action. */
  readonly read?: SourcesRead;
}

/** What the host must implement for secrets. */
export interface SecretPort {
  /** The `secretDone` input repeats `token`. `secretsObserved` has shown the effect before it. */
  perform(token: number, action: SecretAction): void;
}

/** The inputs about secrets. */
export type SecretInput =
  | { readonly type: 'secretDone'; readonly token: number; readonly outcome: SecretOutcome }
  | { readonly type: 'secretSourcesChanged'; readonly uid: string }
  | { readonly type: 'secretsObserved'; readonly found: FoundSecrets }
  /**
   * A request needs a seal key, even if there are no secrets. The key that `replaces` names must not stay the newest.
   */
  | { readonly type: 'sealKeyWanted'; readonly replaces?: string | undefined };
