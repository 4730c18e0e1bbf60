/** Connects a boot server with its member. */

import { randomUUID } from 'node:crypto';
import type { AgentConfig } from '../config/config.ts';
import type { BootServer } from '../netboot/boot-server.ts';
import type { NixOptions } from '../nix/nix-calls.ts';
import type { MemberSecrets } from '../secrets/member-secrets.ts';
import type { PeerNode } from '../transport/node.ts';
import { tokenAddresses } from './joining.ts';
import type { Journal } from './journal.ts';
import type { LoopShell } from './loop-shell.ts';

/** Time limit in ms for a command. A booting machine waits for it. */
const COMMAND_TIMEOUT_MS = 8_000;

/**
 * Creates the boot server, or returns undefined if the configuration has none. `member` is first called after the
 * server has started.
 */
export async function createBootServer(
  { config, node, journal, nix }: { config: AgentConfig; node: PeerNode; journal: Journal; nix(): NixOptions },
  hostId: number,
  member: () => { readonly shell: LoopShell; readonly secrets: MemberSecrets },
): Promise<BootServer | undefined> {
  if (config.netboot === null) return undefined;
  const state = () => member().shell.state;
  return await (await import('../netboot/boot-server.ts')).BootServer.create({
    hostId,
    name: config.name,
    config: config.netboot,
    dataDir: config.dataDir,
    node,
    journal,
    nix,
    state,
    command: (command) =>
      member().shell.command(command, {
        requestId: `netboot.${randomUUID()}`,
        timeoutMs: COMMAND_TIMEOUT_MS,
        signal: new AbortController().signal,
      }),
    deliver: (input) => member().shell.handle(input),
    tokenAddresses: () => tokenAddresses(state(), { id: hostId, addresses: state().host(hostId)?.addresses ?? [] }),
    reveal: async (secret) => await (await member().secrets.keyring()).open(secret),
  });
}
