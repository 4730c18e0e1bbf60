/**
 * Reads the files with the URL, token and CA of a webhook or ntfy channel. They are read for each message, so a token
 * may change. No error quotes their content.
 */

import { N3xError } from '@n3x/core/base/errors';
import type { ChannelSettings } from '@n3x/core/model/channel/channel';
import { stat } from '../../base/disk.ts';
import { readSmallText } from '../../base/small-file.ts';

const FILE_BYTES_MAX = 1_048_576;

/** The settings of a channel that uses HTTP. */
export type HttpSettings = Exclude<ChannelSettings, { type: 'mail' }>;

/** Where a message goes. */
export interface Endpoint {
  readonly url: URL;
  readonly token: string | undefined;
  readonly ca: string | undefined;
}

function fileError(path: string, what: string): N3xError {
  return new N3xError('N3X_REFUSED', `the file ${path} ${what}`);
}

async function readSmall(path: string): Promise<string> {
  const found = await stat(path).catch(() => undefined);
  if (found === undefined) throw fileError(path, 'does not exist: put it on every server');
  if (!found.isFile() || found.size > FILE_BYTES_MAX) throw fileError(path, 'must be a plain file of at most 1 MiB');
  const text = await readSmallText(path).catch(() => undefined);
  if (text === undefined) throw fileError(path, 'cannot be read');
  return text.trim();
}

/** Reads and checks the files of a channel. Rejects with `N3X_REFUSED`. */
export async function endpointOf({ type, urlFile, tokenFile, caFile }: HttpSettings): Promise<Endpoint> {
  const text = await readSmall(urlFile);
  const url = /^https?:\/\/\S+$/.test(text) && URL.canParse(text) ? new URL(text) : null;
  if (url === null) throw fileError(urlFile, 'must contain one URL that begins with https:// or http://');
  if (/%(?![0-9a-f]{2})/i.test(url.username + url.password))
    throw fileError(urlFile, 'must have %25 for a % in its login');
  // The pattern of topics is from server/server.go of ntfy.
  if (type === 'ntfy' && !/\/[\w-]{1,64}$/.test(url.pathname)) {
    throw fileError(urlFile, 'must contain the URL of a topic, like https://ntfy.example.org/TOPIC');
  }
  const token = tokenFile === undefined ? undefined : await readSmall(tokenFile);
  if (tokenFile !== undefined && !/^[!-~]{1,4096}$/.test(token ?? '')) {
    throw fileError(tokenFile, 'must contain one token, without spaces');
  }
  return { url, token, ca: caFile === undefined ? undefined : await readSmall(caFile) };
}
