/** A provider with the attributes of n3x that runs already and does no work. It shows the share of tofu itself. */
import { once } from 'node:events';
import { createServer, type Server } from 'node:net';
import { listen, type Method } from '@n3x/cli/tofu/plugin/server';
import { getSchema } from '@n3x/cli/tofu/provider';

const nothing = () => ({});
const SCHEMA = getSchema();
const METHODS: Record<string, Method> = {
  ValidateProviderConfig: nothing,
  ConfigureProvider: nothing,
  ValidateResourceConfig: nothing,
  GetProviderSchema: () => SCHEMA,
  // Both answer with the state that tofu has proposed.
  PlanResourceChange: (request) => ({ state: request.planned }),
  ApplyResourceChange: (request) => ({ state: request.planned }),
};

/** The program that tofu starts in the place of n3xctl. It passes the handshake on. */
export const IDLE_PROGRAM = '#!/bin/sh\nprintf %s "$PLUGIN_CLIENT_CERT" | socat -t 600 - "UNIX-CONNECT:$IDLE_SOCKET"\n';

/** Serves {@link IDLE_PROGRAM} on this socket. */
export async function idleProvider(socket: string): Promise<Server> {
  const server = createServer({ allowHalfOpen: true }, (program) => {
    program.once('data', async (certificate) => {
      const plugin = await listen(String(certificate), METHODS, () => program.end());
      program.once('close', plugin.close).write(plugin.handshake);
    });
  });
  await once(server.listen(socket), 'listening');
  return server;
}
