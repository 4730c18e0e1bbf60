/** Connects one run of a daemon to the parts of its simulated machine. */
import type { LoopInput } from '@n3x/core/loop/input';
import type { Ports } from '@n3x/core/ports/ports';
import type { SimulatedDisk } from './disk.ts';
import type { DriverListener } from './driver-parts.ts';
import type { HostParts } from './host-parts.ts';
import { observedPorts } from './observed-ports.ts';
import type { ObservedHost } from './observer.ts';
import type { SimulatedDriver } from './simulated-driver.ts';
import type { SimulatedFence } from './simulated-fence.ts';
import type { SimulatedNetworks } from './simulated-networks.ts';
import type { SimulatedSnapshots } from './simulated-snapshots.ts';
import type { SimulatedSystem } from './simulated-system.ts';
import type { SimulatedVolumes } from './simulated-volumes.ts';

/** The parts that outlive a daemon. */
interface Machine extends ObservedHost {
  readonly disk: SimulatedDisk;
  readonly driver: SimulatedDriver;
  readonly fence: SimulatedFence;
  readonly volumes: SimulatedVolumes;
  readonly networks: SimulatedNetworks;
  readonly system: SimulatedSystem;
}

/** One run of the daemon. */
interface DaemonRun {
  /** Its number on this machine. */
  readonly boot: number;
  readonly deliver: (input: LoopInput) => void;
  readonly fatal: (event: string) => void;
  readonly client: Ports['client'];
  readonly snapshots: SimulatedSnapshots | undefined;
}

/** The ports of a daemon that starts. */
export function attachPorts<Host extends Machine>(host: Host, parts: HostParts<Host>, run: DaemonRun): Ports {
  const { boot, deliver } = run;
  const { network, observer, random, tampering } = parts;
  const storage = host.disk.attach((stored) => {
    for (const { token, outcome } of stored) deliver({ type: 'stored', token, outcome });
  });
  const transport = network.attach(host.id, {
    onMessage: (from, message) => deliver({ type: 'received', from, message }),
    onPeer: (id, connected) => deliver({ type: 'peer', id, connected }),
  });
  const listener: DriverListener = {
    observed: (vms) => deliver({ type: 'observed', vms }),
    done: (token, outcome) => deliver({ type: 'driverDone', token, outcome }),
  };
  const driver = parts.sources?.attach(host.driver, listener) ?? host.driver.attach(listener);
  const volumes = host.volumes.attach({
    observed: (volumes, copies) => deliver({ type: 'volumesObserved', volumes, copies }),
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
  const world: Ports = {
    storage,
    transport,
    driver,
    fence: host.fence.attach((deadlineMs, outcome) => deliver({ type: 'fenceArmed', deadlineMs, outcome })),
    volumes,
    ...(snapshots === undefined ? {} : { snapshots }),
    networks: host.networks.attach((networks) => deliver({ type: 'networksObserved', networks, facts: {} })),
    system,
    client: run.client,
    journal: {
      log: () => undefined,
      fatal: run.fatal,
    },
    random: random.fork(`boot/${boot}`),
  };
  return observedPorts(tampering.ports?.(host, world, deliver) ?? world, host, observer);
}
