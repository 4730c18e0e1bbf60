/** Reads the public keys that may log into a guest: from `--ssh-key`, or the caller's keys from the places where ssh looks. */
import { execFile } from 'node:child_process';
import { readdirSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { describeError } from '@n3x/core/base/errors';
import { decodeLoosely } from '@n3x/core/base/text-file';
import { containsSshKey, parseSshKey, SSH_KEYS_MAX, sshKeysIn } from '@n3x/core/model/user/ssh-key';
import { UsageError } from '../errors/usage-error.ts';
import type { PathBase } from './flake-reference.ts';
import { readSmallFile } from './small-file.ts';

/** Time limit in ms for asking ssh-agent. */
const AGENT_MS = 3_000;

/** Reads the values of `--ssh-key`: a public key, or the name of its file. Throws `UsageError`. */
export function parseSshKeys(values: readonly string[], base: PathBase): string[] {
  return sshKeysIn(values.map((value) => keyText(value, base)).join('\n'));
}

/**
 * Returns `value` if it is a public key, and otherwise the content of the key file that it names. Throws `UsageError`.
 */
function keyText(value: string, base: PathBase): string {
  if (parseSshKey(value) !== undefined) return value;
  if (base.withoutFiles || /^(ssh-|ecdsa-|sk-)\S* /.test(value.trim())) {
    throw new UsageError(`--ssh-key: not a valid public key: ${value.trim().slice(0, 60)}`);
  }
  const path = resolve(base.cwd, value.replace(/^~(?=\/)/, base.home ?? '~'));
  let text: string;
  try {
    text = decodeLoosely(readSmallFile(path));
  } catch (error) {
    throw new UsageError(
      `--ssh-key: cannot read ${path}: ${describeError(error)}`,
      'give a public key file, or the key itself in quotes',
    );
  }
  if (text.includes('PRIVATE KEY')) throw new UsageError(`--ssh-key: ${path} is a private key: give ${path}.pub`);
  if (text.includes('BEGIN SSH2 PUBLIC KEY')) {
    throw new UsageError(`--ssh-key: ${path} has the format of PuTTY: give the output of \`ssh-keygen -i -f ${path}\``);
  }
  if (text.startsWith('PuTTY-User-Key-File'))
    throw new UsageError(`--ssh-key: ${path} is a private key of PuTTY: give the output of \`puttygen -L ${path}\``);
  // A key with options passes this check, and gets the more precise error below.
  if (!text.split('\n').some((line) => !line.trimStart().startsWith('#') && containsSshKey(line)))
    throw new UsageError(`--ssh-key: ${path} contains no ssh public key`);
  const lines = text.split('\n').map((line) => line.trim());
  const badLineIndex = lines.findIndex(
    (line) => line !== '' && !line.startsWith('#') && parseSshKey(line) === undefined,
  );
  if (badLineIndex >= 0) {
    throw new UsageError(
      `--ssh-key: ${path}:${badLineIndex + 1} is not a plain public key`,
      'give each key as its type, the key and a comment; options before a key are not supported',
    );
  }
  return text;
}

/** The caller's keys from `~/.ssh/id_*.pub` and the agent, as many as a VM takes. Empty if there are none. Never rejects. */
export async function callerKeys(env: Readonly<Record<string, string | undefined>>): Promise<string[]> {
  const files = env['HOME'] === undefined ? '' : publicKeyFiles(join(env['HOME'], '.ssh'));
  const agent = env['SSH_AUTH_SOCK'] === undefined ? '' : await agentKeys(env);
  return sshKeysIn(`${files}\n${agent}`).slice(0, SSH_KEYS_MAX);
}

/** The contents of the `id_*.pub` files in a directory, joined by newlines. */
function publicKeyFiles(directory: string): string {
  const texts: string[] = [];
  try {
    const names = readdirSync(directory).filter((name) => /^id_.*\.pub$/.test(name));
    for (const name of names.sort()) texts.push(decodeLoosely(readSmallFile(join(directory, name))));
  } catch (error) {
    // If the directory is missing or a file is unreadable, return the keys that were read so far.
    if (!(error instanceof Error && 'code' in error)) throw error;
  }
  return texts.join('\n');
}

/** The public keys that ssh-agent holds, one per line. Empty if it cannot be asked. */
function agentKeys(env: Readonly<Record<string, string | undefined>>): Promise<string> {
  return new Promise((done) => {
    // ssh-add exits with 1 when the agent has no keys, and with 2 when there is no agent.
    execFile('ssh-add', ['-L'], { env: { ...env }, timeout: AGENT_MS }, (error, output) =>
      done(error === null ? output : ''),
    );
  });
}
