/** The HTTP server for iPXE. It has no secrets, and needs no quorum. */

import { once } from 'node:events';
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import { join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { describeError } from '@n3x/core/base/errors';
import { chooseBoot } from '@n3x/core/host/netboot/boot-choice';
import { storeHashOf } from '@n3x/core/model/netboot/boot-image';
import { open } from '../base/disk.ts';
import { unlessMissing } from '../base/files.ts';
import { bootScript, DISK_SCRIPT, FIRST_SCRIPT, installerParams } from './boot-script.ts';
import type { BootServerHost } from './host.ts';
import { IPXE_FILES } from './proxy-dhcp.ts';

const CONNECTIONS_MAX = 256;
const IDLE_MS = 60_000;

/**
 * Chooses what a machine boots, and returns the iPXE script. `reachedAddress` is the IP address at which the machine reached this
 * host. A trial boot tries a new image. If it cannot be recorded in the log, the machine gets its regular image.
 */
async function scriptFor(host: BootServerHost, mac: string, arch: string, reachedAddress: string): Promise<string> {
  // iPXE on a BIOS says i386, whatever the processor is.
  const choice = chooseBoot(host.state(), mac, arch === 'arm64' ? 'aarch64-linux' : 'x86_64-linux', Date.now());
  host.journal.log('debug', 'netboot.asked', { mac, answer: choice.type });
  if (choice.type === 'disk') return DISK_SCRIPT;
  if (choice.type === 'installer')
    return bootScript(choice.from, host.hostId, installerParams(host.state(), host.hostId, reachedAddress));
  try {
    if (choice.trial === undefined) return bootScript(choice.from, host.hostId);
    await host.command(choice.trial.command);
    return bootScript(choice.trial.from, host.hostId);
  } catch (error) {
    host.journal.log('warn', 'netboot.noTrial', { mac, message: describeError(error) });
    return bootScript(choice.from, host.hostId);
  }
}

/** The file that a URL names: a build of iPXE, or the kernel or initrd of an image that this host has built. */
function fileFor(host: BootServerHost, url: string): string | undefined {
  const ipxe = Object.values(IPXE_FILES).find((name) => url === `/ipxe/${name}`);
  if (ipxe !== undefined) return join(host.config.ipxe, ipxe);
  const [, hash, name = ''] = /^\/images\/(\w{32})\/(kernel|initrd)$/.exec(url) ?? [];
  const holders = [...host.state().table('bootimage').all()].flatMap((image) => image.holders);
  const built = holders.find(
    (one) => one.hostId === host.hostId && one.built && storeHashOf(one.built.path) === hash,
  )?.built;
  return built && join(built.path, name);
}

async function respond(
  host: BootServerHost,
  { url = '', method, socket }: IncomingMessage,
  response: ServerResponse,
): Promise<unknown> {
  if (method !== 'GET' && method !== 'HEAD') return response.writeHead(405).end();
  if (url === '/boot.ipxe') return response.end(FIRST_SCRIPT);
  const [, mac, arch = ''] = /^\/boot\/([0-9a-f-]{17})\/(\w{1,16})$/.exec(url) ?? [];
  if (mac !== undefined && method === 'GET')
    return response.end(await scriptFor(host, mac.replaceAll('-', ':'), arch, socket.localAddress ?? ''));
  const path = fileFor(host, url);
  await using file = path === undefined ? undefined : await unlessMissing(open(path, 'r'));
  if (file === undefined) return response.writeHead(404).end();
  response.writeHead(200, { 'content-length': (await file.stat()).size });
  return method === 'HEAD' ? response.end() : await pipeline(file.createReadStream(), response);
}

/** Listens at one address. Rejects with the system's error. */
export async function startBootHttp(host: BootServerHost, address: string): Promise<Server> {
  const server = createServer((request, response) => {
    respond(host, request, response).catch((error: unknown) => {
      host.journal.log('debug', 'netboot.notSent', { message: describeError(error) });
      response.destroy();
    });
  });
  server.maxConnections = CONNECTIONS_MAX;
  await once(server.setTimeout(IDLE_MS).listen(host.config.port, address), 'listening');
  return server.on('error', (error) => host.journal.log('warn', 'netboot.failed', { message: describeError(error) }));
}
