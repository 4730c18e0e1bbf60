/** The server of a plugin: gRPC calls with one message each way, over mutual TLS on a private Unix socket. */
import { generateKeyPairSync, X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { createSecureServer, type Http2Session, type ServerHttp2Stream } from 'node:http2';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describeError } from '@n3x/core/base/errors';
import { anchorCertificate, serverCertificate } from '@n3x/serve/certificate';
import { encodeMessage, type Message, Received } from './protobuf.ts';

/** Answers one call. */
export type Method = (request: Received) => Message | Promise<Message>;

const STATUS = { ok: 0, unimplemented: 12, internal: 13 };
const HEADERS = { ':status': 200, 'content-type': 'application/grpc' };
/** A message follows one byte of flags and four of length. */
const PREFIX_BYTES = 5;
const REQUEST_BYTES_MAX = 64 * 1_048_576;

function refuse(stream: ServerHttp2Stream, status: number, message: string): void {
  if (stream.destroyed || stream.closed) return;
  stream.respond(
    { ...HEADERS, 'grpc-status': status, 'grpc-message': encodeURIComponent(message) },
    { endStream: true },
  );
  stream.close();
}

async function answer(stream: ServerHttp2Stream, method: Method): Promise<void> {
  const chunks: Buffer[] = [];
  let bytes = 0;
  for await (const chunk of stream.iterator({ destroyOnReturn: false })) {
    bytes += chunk.length;
    if (bytes > REQUEST_BYTES_MAX) throw new RangeError('the request is too large');
    chunks.push(chunk);
  }
  const body = encodeMessage(await method(new Received(Buffer.concat(chunks).subarray(PREFIX_BYTES))));
  const prefix = Buffer.alloc(PREFIX_BYTES);
  prefix.writeUInt32BE(body.length, 1);
  stream.respond(HEADERS, { waitForTrailers: true });
  stream.once('wantTrailers', () => stream.sendTrailers({ 'grpc-status': STATUS.ok }));
  stream.end(Buffer.concat([prefix, body]));
}

/** Serves the provider's methods to the owner of `clientCertificate` (PEM). tofu expects `handshake` on standard output. */
export async function listen(
  clientCertificate: string,
  methods: Readonly<Record<string, Method>>,
  onShutdown: () => void,
): Promise<{ readonly handshake: string; close(): Promise<void> }> {
  const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  const server = createSecureServer({
    key: privateKey.export({ type: 'pkcs8', format: 'pem' }),
    cert: serverCertificate(privateKey, ['localhost']),
    ca: clientCertificate,
    requestCert: true,
    rejectUnauthorized: true,
  });
  const paths = new Map(Object.entries(methods).map(([name, method]) => [`/tfplugin6.Provider/${name}`, method]));
  paths.set('/plugin.GRPCController/Shutdown', () => {
    onShutdown();
    return {};
  });
  const sessions = new Set<Http2Session>();
  server.on('session', (session) => sessions.add(session.once('close', () => sessions.delete(session))));
  server.on('stream', (stream: ServerHttp2Stream, headers) => {
    // Stream errors are not logged, because tofu reports a broken call itself.
    stream.on('error', () => stream.destroy());
    const method = paths.get(headers[':path'] ?? '');
    if (method === undefined) refuse(stream, STATUS.unimplemented, 'the provider of n3x does not have this method');
    else answer(stream, method).catch((error) => refuse(stream, STATUS.internal, describeError(error)));
  });
  const directory = await mkdtemp(join(tmpdir(), 'n3x-tofu-'));
  const socket = join(directory, 's');
  await once(server.listen(socket), 'listening');
  // The handshake line has the plugin system's version, the provider protocol's version, the socket, and the
  // certificate that tofu must trust.
  const caCertificate = new X509Certificate(anchorCertificate(privateKey)).raw.toString('base64').replaceAll('=', '');
  return {
    handshake: `1|6|unix|${socket}|grpc|${caCertificate}\n`,
    async close() {
      server.close();
      for (const session of sessions) session.close();
      await rm(directory, { recursive: true, force: true });
    },
  };
}
