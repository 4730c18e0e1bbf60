/**
 * The browser's version of `local-input.ts`, for the web UI, which cannot read files. Each function parses its input as
 * n3xctl does, or refuses it with `UsageError`.
 */
import { parseSshKey, sshKeysIn } from '@n3x/core/model/user/ssh-key';
import { UsageError } from '../errors/usage-error.ts';
import type * as Local from './local-input.ts';

/** Takes only references that mean the same on every machine. */
export const absoluteFlake: typeof Local.absoluteFlake = (flag, ref) => {
  const form = ref.startsWith('path:') ? /^path:(?:\/\.?[\w+@-][\w.+@-]*)+$/ : /^\w[^\s"'`$\\#]*$/;
  if (form.test(ref)) return ref;
  throw new UsageError(`${flag}: write a flake like github:me/vms, or path:/srv/vms for a directory on every host`);
};

/** Reads a reference without an attribute. */
export const parseWholeFlake: typeof Local.parseWholeFlake = absoluteFlake;

/** Reads `REF[#ATTRIBUTE]`. */
export const parseFlake: typeof Local.parseFlake = (flag, text, base) => {
  const [ref = '', attribute] = text.split(/#(.*)/);
  return { ref: absoluteFlake(flag, ref, base), attribute: attribute || undefined };
};

/** Reads `FLAKE#ATTRIBUTE`. */
export const parseModule: typeof Local.parseModule = (text, base) => {
  if (!/#./.test(text)) throw new UsageError('--module: write FLAKE#ATTRIBUTE, or use n3xctl for a file');
  const { ref, attribute = '' } = parseFlake('--module', text, base);
  return { kind: 'flake', ref, attribute };
};

/** Reads public keys. */
export const parseSshKeys: typeof Local.parseSshKeys = (values) => {
  if (values.every((value) => parseSshKey(value) !== undefined)) return sshKeysIn(values.join('\n'));
  throw new UsageError('--ssh-key: paste the line of a .pub file, like ssh-ed25519 AAAA... me@home');
};

/** Refuses every file. */
export const readUserData: typeof Local.readUserData = (flag) => {
  throw new UsageError(`${flag} reads a file: use n3xctl`);
};
