/**
 * The HTTP APIs of cloud-hypervisor and firecracker. Sources: cloud-hypervisor's docs/api.md, firecracker's
 * docs/snapshotting/snapshot-support.md, and microvm.nix's lib/runners for the sockets.
 */

import { parseJson } from '@n3x/core/base/json';
import { z } from 'zod';
import type { ProcessSocket } from '../../base/owned-socket.ts';
import { LineSocket } from '../qmp/line-socket.ts';
import { flagValues, processSocket } from '../qmp/process-arguments.ts';

/** `flag` is the option that names its socket. The other fields are whole requests. */
export interface HttpApi {
  readonly flag: string;
  readonly describe: string;
  readonly pause: string;
  readonly resume: string;
}

export function requestText(start: string, body = ''): string {
  const type = body === '' ? '' : `Content-Type: application/json\r\nContent-Length: ${Buffer.byteLength(body)}\r\n`;
  return `${start} HTTP/1.1\r\nHost: localhost\r\n${type}\r\n${body}`;
}

/** By the name of the hypervisor. */
export const HTTP_APIS: ReadonlyMap<string, HttpApi> = new Map([
  [
    'cloud-hypervisor',
    {
      flag: '--api-socket',
      describe: requestText('GET /api/v1/vm.info'),
      pause: requestText('PUT /api/v1/vm.pause'),
      resume: requestText('PUT /api/v1/vm.resume'),
    },
  ],
  [
    'firecracker',
    {
      flag: '--api-sock',
      describe: requestText('GET /'),
      pause: requestText('PATCH /vm', '{"state":"Paused"}'),
      resume: requestText('PATCH /vm', '{"state":"Resumed"}'),
    },
  ],
]);

const descriptionSchema = z.object({ state: z.string() });

/** Undefined if the process has no such socket. */
export async function apiSocket({ flag }: HttpApi, pid: number): Promise<ProcessSocket | undefined> {
  const [value] = await flagValues(pid, flag);
  return value === undefined ? undefined : processSocket(pid, value.replace(/^path=/, ''));
}

/** Returns the body of the answer. It does without `node:http`, because an undo guard shares the connection. */
export async function askApi(lines: LineSocket, request: string, timeoutMs: number): Promise<string> {
  const deadline = performance.now() + timeoutMs;
  lines.send(request);
  const status = (await lines.line(deadline)).split(' ')[1];
  let bytes = 0;
  for (let header = await lines.line(deadline); header !== ''; header = await lines.line(deadline))
    bytes = Number(/^content-length: *(\d+)/i.exec(header)?.[1] ?? bytes);
  const body = await lines.text(bytes, deadline);
  if (status?.startsWith('2') !== true) throw new Error(`it answered with the status ${status}`);
  return body;
}

export async function isPausedAt(lines: LineSocket, api: HttpApi, timeoutMs: number): Promise<boolean> {
  return descriptionSchema.parse(parseJson(await askApi(lines, api.describe, timeoutMs))).state === 'Paused';
}

/** Pauses or resumes the guest of a process with such an API, unless it is in that state. */
export async function setPaused(
  pid: number,
  isPaused: boolean,
  timeoutMs: number,
  signal?: AbortSignal,
): Promise<void> {
  await withApi(pid, signal, async (lines, api) => {
    if ((await isPausedAt(lines, api, timeoutMs)) !== isPaused)
      await askApi(lines, isPaused ? api.pause : api.resume, timeoutMs);
  });
}

/** Runs `work` with a connection to the API of a process. Undefined if that has none. */
export async function withApi<T>(
  pid: number,
  signal: AbortSignal | undefined,
  work: (lines: LineSocket, api: HttpApi) => Promise<T>,
): Promise<T | undefined> {
  for (const api of HTTP_APIS.values()) {
    const socket = await apiSocket(api, pid);
    if (socket === undefined) continue;
    const lines = await LineSocket.open(socket, signal);
    return await work(lines, api).finally(() => lines.close());
  }
  return undefined;
}
