/** Checks an `allowed_signers` file (ssh-keygen(1)). ssh-keygen would skip a wrong line, and every commit would be refused. */
import { N3xError } from '@n3x/core/base/errors';
import { isCompleteKey } from '@n3x/core/model/user/damaged-keys';
import { parseSshKey } from '@n3x/core/model/user/ssh-key';

const OPTION = '(?:cert-authority|(?:namespaces|valid-after|valid-before)="[^"]*")';
/** Matches a line: one field of names, an optional field of options, and the rest, which it captures. */
const ENTRY = new RegExp(`^(?:"[^"]+"|[^\\s"]+)\\s+(?:${OPTION}(?:,${OPTION})*\\s+)?(.*)$`, 'i');

function isEntry(line: string): boolean {
  const key = parseSshKey(ENTRY.exec(line)?.[1] ?? '');
  return key !== undefined && isCompleteKey(key);
}

/**
 * Throws `N3X_INVALID` unless the file has at least one entry, and all are valid. The message quotes nothing, because
 * the file may be a private key.
 */
export function checkSigners(text: string): void {
  const lines = text.split('\n').map((line, at) => ({ line: line.trim(), number: at + 1 }));
  const entries = lines.filter(({ line }) => line !== '' && !line.startsWith('#'));
  const wrong = entries.find(({ line }) => !isEntry(line));
  if (entries.length > 0 && wrong === undefined) return;
  const problem =
    wrong === undefined ? 'the file has no key' : `line ${wrong.number} is not one name and a whole public ssh key`;
  throw new N3xError('N3X_INVALID', `signers: ${problem}: write each line like "you@example.org ssh-ed25519 AAAA..."`);
}
