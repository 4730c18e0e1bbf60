/** Joins a WebSocket of the page to the console of a VM. Binary frames are bytes, and text frames are JSON. */
import { once } from 'node:events';
import type { Duplex } from 'node:stream';
import type { WebSocket } from 'ws';
import type { ApiClient } from '../client/api-client.ts';
import { CONSOLE_INPUT_HEADER, CONSOLE_OTHERS_HEADER, CONSOLE_UPGRADE } from '../client/operations.ts';
import { throwIfRevoked } from '../client/revocation.ts';
import { failureOf } from './failure.ts';

const OPEN_MS = 12_000;

function carry(page: WebSocket, guest: Duplex, input: boolean): void {
  guest.on('data', (bytes: Buffer) => {
    guest.pause();
    page.send(bytes, () => guest.resume());
  });
  guest.once('end', () => guest.destroy());
  guest.on('drain', () => page.resume());
  page.on('message', (bytes, isBinary) => {
    if (input && isBinary && guest.writable && !guest.write(bytes)) page.pause();
  });
}

/** Sends `{input, others}` and then the console, until either side closes. A failure is sent as `{error}`. Never rejects. */
export async function joinConsole(page: WebSocket, client: ApiClient, name: string, readOnly: boolean): Promise<void> {
  const gone = new AbortController();
  const { signal } = gone;
  page.on('error', () => page.terminate());
  page.once('close', () => gone.abort());
  let guest: Duplex | undefined;
  try {
    const opened = await client.upgrade('openVmConsole', CONSOLE_UPGRADE, {
      params: { name },
      signal,
      openMs: OPEN_MS,
    });
    guest = opened.stream;
    const input = !readOnly && opened.headers[CONSOLE_INPUT_HEADER] !== 'none';
    page.send(JSON.stringify({ input, others: opened.headers[CONSOLE_OTHERS_HEADER] }));
    carry(page, guest, input);
    // An error of the connection is its end too.
    await Promise.allSettled([once(guest, 'close', { signal })]);
    if (!signal.aborted) await throwIfRevoked(client, { action: 'vm.console', name });
  } catch (error) {
    if (!signal.aborted) page.send(JSON.stringify({ error: failureOf(error) }));
  } finally {
    guest?.destroy();
    page.resume();
    page.close(1000);
  }
}
