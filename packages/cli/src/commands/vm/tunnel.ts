import type { Context } from '../../invocation/context.ts';
import { throwIfRevoked } from '../../sdk/client/revocation.ts';
import { TUNNEL_UPGRADE } from '../../sdk/operations/operations.ts';
import { parsePort } from '../../sdk/requests/network.ts';

const SSH_PORT = '22';

/**
 * `vm tunnel NAME [PORT]`: connects standard input and output to a TCP port of the guest, as ssh expects of a
 * `ProxyCommand`. The end of the input is forwarded. The command ends when the guest closes the connection.
 */
export async function tunnel(context: Context, [name = '', port = SSH_PORT]: readonly string[]): Promise<void> {
  const { stdin, stdout, interrupted } = context.terminal;
  const { stream } = await context.client.upgrade('openVmTunnel', TUNNEL_UPGRADE, {
    params: { name },
    query: { port: parsePort('port', port) },
    signal: interrupted,
  });
  await new Promise<void>((resolve) => {
    stream.on('error', () => stream.destroy());
    stream.once('end', resolve);
    stream.once('close', resolve);
    interrupted.addEventListener('abort', () => resolve());
    stdin.pipe(stream);
    stream.pipe(stdout, { end: false });
  });
  stdin.destroy();
  stream.destroy();
  if (!interrupted.aborted) await throwIfRevoked(context.client, { action: 'vm.tunnel', name });
}
