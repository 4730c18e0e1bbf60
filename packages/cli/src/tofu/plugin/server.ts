/** The server of a plugin: gRPC calls with one message each way, over mutual TLS on a private Unix socket. */
import { generateKeyPairSync, X509Certificate } from 'node:crypto';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { type handleUnaryCall, Server, ServerCredentials, status } from '@grpc/grpc-js';
import { describeError } from '@n3x/core/base/errors';
import { anchorCertificate, serverCertificate } from '@n3x/serve/certificate';
import { CALLS, decode, encode, type Message, type Request } from './protocol.ts';

/** Answers one call. */
export type Method = (request: Request) => Message | Promise<Message>;

const REQUEST_BYTES_MAX = 64 * 1_048_576;

function register(server: Server, path: string, [asked, answered]: readonly [string, string], method: Method): void {
  const handle: handleUnaryCall<Request, Message> = async ({ request }, respond) => {
    try {
      respond(null, await method(request));
    } catch (error) {
      respond({ code: status.INTERNAL, details: describeError(error) });
    }
  };
  server.register(
    path,
    handle,
    (answer: Message) => encode(answered, answer),
    (bytes) => decode(asked, bytes),
    'unary',
  );
}

/** Serves the provider's methods to the owner of `clientCertificate` (PEM). tofu expects `handshake` on standard output. */
export async function listen(
  clientCertificate: string,
  methods: Readonly<Record<string, Method>>,
  onShutdown: () => void,
): Promise<{ readonly handshake: string; close(): Promise<void> }> {
  const server = new Server({ 'grpc.max_receive_message_length': REQUEST_BYTES_MAX, 'grpc.enable_channelz': 0 });
  for (const [name, messages] of Object.entries(CALLS)) {
    const method = methods[name];
    if (method !== undefined) register(server, `/tfplugin6.Provider/${name}`, messages, method);
  }
  register(server, '/plugin.GRPCController/Shutdown', ['Nothing', 'Nothing'], () => {
    onShutdown();
    return {};
  });
  const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  const identity = {
    private_key: Buffer.from(privateKey.export({ type: 'pkcs8', format: 'pem' })),
    cert_chain: Buffer.from(await serverCertificate(privateKey, ['localhost'])),
  };
  const credentials = ServerCredentials.createSsl(Buffer.from(clientCertificate), [identity], true);
  const anchor = new X509Certificate(await anchorCertificate(privateKey));
  const directory = await mkdtemp(join(tmpdir(), 'n3x-tofu-'));
  const socket = join(directory, 's');
  await promisify(server.bindAsync.bind(server))(`unix:${socket}`, credentials);
  return {
    // The plugin system's version, the provider protocol's version, the socket, and the certificate that tofu must trust.
    handshake: `1|6|unix|${socket}|grpc|${anchor.raw.toString('base64').replaceAll('=', '')}\n`,
    async close() {
      // Open calls still get their answers, but nothing waits for tofu to close its connection.
      server.tryShutdown(() => undefined);
      await rm(directory, { recursive: true, force: true });
    },
  };
}
