/** Provides ports that do nothing, for a host loop that needs no real host. */
import type { Ports } from '@n3x/core/ports/ports';

/** All that a loop needs, except for storage, transport and randomness. */
export const IDLE_PORTS: Omit<Ports, 'storage' | 'transport' | 'random'> = {
  networks: { keep: () => undefined, assignAddress: () => undefined },
  system: { perform: () => undefined, cancel: () => undefined },
  volumes: { perform: () => undefined },
  driver: {
    perform: () => undefined,
    cancel: () => undefined,
    thaw: () => undefined,
    watch: () => undefined,
    keepSources: () => undefined,
    orderShutdown: () => undefined,
  },
  fence: { arm: () => undefined, enforce: () => undefined },
  client: {
    commandDone: () => undefined,
    readDone: () => undefined,
    changed: () => undefined,
    reset: () => undefined,
  },
  journal: {
    log: () => undefined,
    fatal: (event) => {
      throw new Error(event);
    },
  },
};
