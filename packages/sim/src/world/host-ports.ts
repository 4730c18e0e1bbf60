/** Connects one run of a daemon to the parts of its simulated machine. */
import { joinedLater } from '@n3x/core/loop/exclusion';
import type { Ports } from '@n3x/core/ports/ports';
import type { DriverListener } from './driver-parts.ts';
import type { DaemonRun, HostParts } from './host-parts.ts';
import type { ObservedHost, WorldObserver } from './observer.ts';
import type { SimulatedHost } from './simulated-host.ts';
import { bridgesOf } from './simulated-lan.ts';

/** Wraps the ports so that `observer` sees each write, action and message first. */
function observedPorts(ports: Ports, host: ObservedHost, observer: WorldObserver): Ports {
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
      orderShutdown: (order) => ports.driver.orderShutdown(order),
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

/** The ports of a daemon that starts. */
export function attachPorts(host: SimulatedHost, parts: HostParts<SimulatedHost>, run: DaemonRun): Ports {
  const { boot, deliver } = run;
  const { network, observer, random, tampering } = parts;
  const storage = host.disk.attach((stored) => {
    for (const { token, outcome } of stored) deliver({ type: 'stored', token, outcome });
  });
  const transport = network.attach(host.id, {
    onMessage: (from, message) => deliver({ type: 'received', from, message }),
    onPeer: (id, connected) => deliver({ type: 'peer', id, connected }),
    onRefused: (id) => deliver({ type: 'refused', id }),
    /**
     * A running daemon tells an unknown host that it is not a member, unless that host may have joined after this
     * daemon's state.
     */
    refuses: (id) => host.loop !== undefined && !host.isStalled && !joinedLater(host.loop.state, id),
  });
  const listener: DriverListener = {
    observed: (vms) => deliver({ type: 'observed', vms }),
    done: (token, outcome) => deliver({ type: 'driverDone', token, outcome }),
  };
  const driver = parts.sources?.attach(host.driver, listener) ?? host.driver.attach(listener);
  const volumes = host.volumes.attach({
    observed: (volumes, copies, failed) =>
      deliver({ type: 'volumesObserved', volumes, copies, ...(failed && { failed }) }),
    done: (token, outcome) => deliver({ type: 'volumeDone', token, outcome }),
  });
  const snapshots = run.snapshots?.attach({
    observed: (snapshots) => deliver({ type: 'snapshotsObserved', snapshots }),
    done: (token, outcome) => deliver({ type: 'snapshotDone', token, outcome }),
  });
  const system = host.system.attach({
    observed: (system) => deliver({ type: 'systemObserved', system }),
    done: (token, outcome) => deliver({ type: 'systemDone', token, outcome }),
  });
  const machinePorts: Ports = {
    storage,
    transport,
    driver,
    fence: host.fence.attach((deadlineMs, outcome) => deliver({ type: 'fenceArmed', deadlineMs, outcome })),
    volumes,
    ...(snapshots === undefined ? {} : { snapshots }),
    networks: host.networks.attach((networks) =>
      deliver({ type: 'networksObserved', networks, facts: { bridges: bridgesOf(host.name) } }),
    ),
    system,
    client: run.client,
    journal: {
      log: (_level, event, fields) => observer.logged?.(host, event, fields),
      fatal: run.fatal,
    },
    random: random.fork(`boot/${boot}`),
  };
  return observedPorts(tampering.ports?.(host, machinePorts, deliver) ?? machinePorts, host, observer);
}
