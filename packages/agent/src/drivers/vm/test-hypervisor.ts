/**
 * For tests: a program with the control sockets of cloud-hypervisor or firecracker and no guest. Takes their flags. Sources:
 * cloud-hypervisor's docs/api.md and docs/vsock.md, firecracker's docs/api_requests/actions.md and docs/vsock.md.
 */
import { readFileSync } from 'node:fs';
import { createServer as createHttpServer } from 'node:http';
import { createServer, type Socket } from 'node:net';
import { parseArgs } from 'node:util';

/** How long, in ms, the guest takes to shut down. */
const SHUTDOWN_MS = 300;

const { values } = parseArgs({
  strict: false,
  options: Object.fromEntries(
    ['api-socket', 'vsock', 'api-sock', 'config-file'].map((name) => [name, { type: 'string' as const }]),
  ),
});
const text = (name: string): string | undefined => {
  const value = values[name];
  return typeof value === 'string' ? value : undefined;
};

/** The Unix socket for vsocks, from cloud-hypervisor's flag or firecracker's configuration file. */
function vsockPath(): string | undefined {
  const file = text('config-file');
  if (file === undefined) return /(?:^|,)socket=([^,]+)/.exec(text('vsock') ?? '')?.[1];
  const config: { vsock?: { uds_path?: string } } = JSON.parse(readFileSync(file, 'utf8'));
  return config.vsock?.uds_path;
}

function shutDown(): void {
  console.log('guest: shutting down');
  setTimeout(() => process.exit(0), SHUTDOWN_MS);
}

createHttpServer((request, response) => {
  let body = '';
  request.on('data', (chunk: Buffer) => (body += chunk.toString()));
  request.once('end', () => {
    const asked = `${request.method} ${request.url}`;
    const isShutdown =
      text('api-socket') === undefined
        ? asked === 'PUT /actions' && JSON.parse(body).action_type === 'SendCtrlAltDel'
        : asked === 'PUT /api/v1/vm.power-button';
    response.writeHead(isShutdown ? 204 : 400).end();
    if (isShutdown) shutDown();
  });
}).listen(text('api-socket') ?? text('api-sock'));

/** One connection to the guest, in which only an ssh server listens. */
function serveVsock(socket: Socket): void {
  socket.on('error', () => socket.destroy());
  socket.once('data', (chunk: Buffer) => {
    if (chunk.toString() === 'CONNECT 22\n') socket.write('OK 1073741824\nSSH-2.0-guest\r\n');
    else socket.destroy();
  });
}

const path = vsockPath();
if (path !== undefined) createServer(serveVsock).listen(path, () => console.log('guest: n3x-guest-ready'));
