/** Collects the secrets of this host, so that they can be removed from its logs. They never leave this process. */

import { dirname, join, resolve } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { addEnvironment, allowedFields, mapStrings } from '@n3x/core/api/support-fields';
import { N3xError } from '@n3x/core/base/errors';
import type { Redactor } from '@n3x/core/base/redaction';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { isCarriedName } from '@n3x/core/model/secret/carried';
import { isTargetSecret } from '@n3x/core/model/secret/secret';
import { decodeKeys } from '../../backups/keys/stored-keys.ts';
import { readdir, readFile } from '../../base/disk.ts';
import { exists } from '../../base/files.ts';
import type { ConfigFile } from '../../config/schema.ts';
import { TLS_KEYS_FILE } from '../../http/tls-keys.ts';
import { unpack } from '../../secrets/carried-files.ts';
import { contentsOf } from '../../secrets/file-tree.ts';
import type { Keyring } from '../../secrets/keyring.ts';
import { type Subject, textOf } from '../doctor/survey/subject.ts';

/** Longest time in ms for which this work holds the event loop. */
const SLICE_MS = 2;

/** Calls `work` for each item, and lets other work run in between. */
export async function inSlices<T>(items: Iterable<T>, work: (item: T) => unknown): Promise<void> {
  let sliceEndMs = performance.now() + SLICE_MS;
  for (const item of [...items]) {
    await work(item);
    if (performance.now() < sliceEndMs) continue;
    await nextTurn();
    sliceEndMs = performance.now() + SLICE_MS;
  }
}

/** Adds the secrets in files and in the environment. Rejects if such a file exists and cannot be read. */
export async function addHostSecrets(redactor: Redactor, { config, root }: Subject, file: ConfigFile): Promise<void> {
  const { dataDir, nix, api } = config;
  const captures = (text: string | undefined, form: RegExp) =>
    [...(text ?? '').matchAll(form)].map(([, value = '']) => value);
  addEnvironment(redactor, process.env);
  for (const key of captures(await textOf(dataDir, 'identity.json'), /"privateKey": *"([^"]+)/g)) {
    // The seed follows a header of four bytes.
    for (const secret of [key, Buffer.from(key, 'base64').subarray(4, 36)]) redactor.addSecret(secret);
  }
  // The files that the configuration names with a `*_file` setting, except for public certificates.
  const configuredFiles = captures(JSON.stringify(file), /"(?!certificate|ca_)\w+_file":"([^"]+)/g).map((path) =>
    resolve(dirname(config.file ?? ''), path),
  );
  for (const path of [join(dataDir, 'seal-keys.txt'), join(dataDir, TLS_KEYS_FILE), ...configuredFiles]) {
    // The last word of each line: a key, a token, or the value of a header.
    for (const word of captures(await textOf(path), /^(?!#|-----)(?:.*[ \t])?(\S{6,})\s*$/gm)) redactor.addSecret(word);
  }
  const settings = [await textOf(root, 'etc/nix/nix.conf'), process.env['NIX_CONFIG'], nix.extraConfig].join('\n');
  redactor.addCredentials(settings);
  const tokens = captures(settings, /access-tokens *=(.*)/g).join(' ');
  for (const token of captures(tokens, /=(?:\w+:)?(\S+)/g)) redactor.addSecret(token);
  for (const path of [join(root, 'etc/nix/netrc'), ...captures(settings, /netrc-file *= *(\S+)/g)]) {
    for (const password of captures(await textOf(path), /password\s+"?([^\s"]+)/g)) redactor.addSecret(password);
  }
  const secretsDirectory = join(dirname(api.socket), 'secrets');
  for (const entry of (await exists(`${secretsDirectory}/`))
    ? await readdir(secretsDirectory, { withFileTypes: true })
    : []) {
    if (entry.isFile()) redactor.addSecret(await readFile(join(secretsDirectory, entry.name)));
  }
}

function shownObjects(state: ClusterState): unknown[] {
  return [...state.objects()].filter(({ kind }) => kind !== 'request');
}

/**
 * Adds the free text that users have put into the cluster's objects, including past revisions, and the values of the
 * secrets that this host can open.
 */
export async function addClusterSecrets(
  redactor: Redactor,
  state: ClusterState,
  keyring: () => Promise<Keyring>,
): Promise<void> {
  await inSlices(shownObjects(state), (object) => allowedFields(object, redactor));
  await inSlices(state.table('secret').all(), async (secret) => {
    try {
      const value = await (await keyring()).open(secret);
      if (isCarriedName(secret.name)) {
        for (const { tree } of unpack(value)) for (const content of contentsOf(tree)) redactor.addSecret(content);
        return;
      }
      const stored = isTargetSecret(secret.name) ? decodeKeys(value) : undefined;
      const { key, credentials, sshKey } = stored?.values ?? {};
      for (const one of stored ? [key, credentials, sshKey, ...stored.former] : [value])
        if (one) redactor.addSecret(one);
    } catch (error) {
      if (!(error instanceof N3xError) || error.code !== 'N3X_REFUSED') throw error;
    }
  });
}

/** The secrets that readers of the cluster can see already, for example in the message of a failed build. */
export async function exposedIn(state: ClusterState, redactor: Redactor): Promise<string[]> {
  const exposed = new Set<string>();
  await inSlices(shownObjects(state), (object) =>
    mapStrings(allowedFields(object), (text) => {
      for (const { start, end } of redactor.places(text)) exposed.add(text.slice(start, end));
      return text;
    }),
  );
  return [...exposed];
}
