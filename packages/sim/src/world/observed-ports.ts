/** Ports that tell an observer what a loop asks of them. */
import type { Ports } from '@n3x/core/ports/ports';
import type { ObservedHost, WorldObserver } from './observer.ts';

/** The same ports. `observer` sees each write, action and message first. */
export function observedPorts(ports: Ports, host: ObservedHost, observer: WorldObserver): Ports {
  return {
    ...ports,
    storage: {
      write: (write) => {
        observer.writing?.(host, write);
        ports.storage.write(write);
      },
    },
    driver: {
      perform: (token, action) => {
        observer.acting?.(host, action);
        ports.driver.perform(token, action);
      },
      cancel: (token) => ports.driver.cancel(token),
      thaw: (name, untilMs) => ports.driver.thaw(name, untilMs),
      watch: (vms) => ports.driver.watch(vms),
      keepSources: (sources) => ports.driver.keepSources(sources),
    },
    transport: {
      send: (to, message) => {
        observer.sending?.(host, to, message);
        ports.transport.send(to, message);
      },
      setPeers: (...peers) => ports.transport.setPeers(...peers),
    },
  };
}
