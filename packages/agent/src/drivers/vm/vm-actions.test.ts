import { chmod, mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { bootMs } from '../../base/boot-clock.ts';
import { scratch } from '../../base/test-scratch.ts';
import { FenceDirectory } from '../fence/fence-directory.ts';
import { nixSystem } from '../host/facts.ts';
import { Collisions } from '../microvm/collisions.ts';
import { Layout } from '../microvm/layout.ts';
import { VolumeDriver } from '../storage/volume-driver.ts';
import { FrozenVms } from './frozen-vms.ts';
import { Transfers } from './live/transfers.ts';
import { DirectSupervisor } from './supervise/direct-supervisor.ts';
import { inlineVm } from './test-host.ts';
import { VmActions } from './vm-actions.ts';

t.test(
  'a start that comes to nothing leaves what is known of the ends before, and says when there was no lease',
  async (t) => {
    const directory = await scratch(t);
    const layout = new Layout({
      stateDir: join(directory, 'vms'),
      gcrootsDir: join(directory, 'roots'),
      owner: undefined,
    });
    const fence = await FenceDirectory.open(join(directory, 'run'), join(directory, 'vms'));
    const supervisor = new DirectSupervisor({
      layout,
      fence,
      environment: () => ({}),
      onExit: () => undefined,
      log: () => undefined,
    });
    const nothing = () => undefined;
    const journal = { log: nothing, fatal: nothing };
    const volumes = new VolumeDriver({
      pools: [],
      hostName: 'n1',
      journal,
      own: async () => undefined,
      onDone: nothing,
      onObserved: nothing,
      source: () => ({ name: 'n2', open: () => Promise.reject(new Error('nothing is copied')) }),
    });
    const actions = new VmActions({
      nix: { add: () => Promise.reject(new Error('nothing is built')) },
      probes: { kvm: false, qemu: undefined },
      hasUnits: false,
      collisions: new Collisions(() => []),
      allQemus: () => [],
      layout,
      fence,
      supervisor,
      wanted: () => undefined,
      supervisorOf: () => supervisor,
      system: nixSystem(),
      nixpkgs: '',
      microvm: '',
      frozen: new FrozenVms(() => fence),
      volumes,
      transfers: new Transfers({
        layout,
        volumes,
        journal,
        supervisorOf: () => supervisor,
        cluster: nothing,
        onChange: nothing,
      }),
      checkStateDirectory: async () => undefined,
      builder: { obtain: async () => false, make: () => Promise.reject(new Error('nothing is built')) },
      buildersGone: Promise.resolve(),
    });
    const vm = { ...(await inlineVm('web')), fenced: true };
    const ended = { restarts: 0, startedGeneration: 1, again: [7], lastExit: { code: 1, signal: null, atMs: 9 } };
    const state = { epoch: 7, builtGeneration: 1, volumes: [], run: null };
    await layout.create('web', { format: 1, uid: vm.uid, ...state, ...ended });
    const runner = join(directory, 'runner');
    await mkdir(join(runner, 'bin'), { recursive: true });
    const script = async (name: string, text: string) => {
      await writeFile(join(runner, 'bin', name), `#!/bin/sh\n${text}\n`);
      await chmod(join(runner, 'bin', name), 0o755);
    };
    await script('microvm-run', 'exec sleep 1000');
    await layout.install('web', runner);
    const start = () => actions.perform({ type: 'start', vm, restarts: 0, again: true }, new AbortController().signal);

    await fence.write('deadline', String(Math.floor(bootMs() / 10) + 60_000));
    await script('tap-up', 'exit 1');
    await t.rejects(start(), { reason: 'StartFailed', message: /tap-up/ });
    t.match(await layout.managed('web', vm.uid), ended);
    // The switch goes off in the middle of it.
    await script('tap-up', `echo 1 >'${join(fence.path, 'deadline')}'; exit 1`);
    await t.rejects(start(), { reason: 'NoLease', message: /has no lease/ });
    t.match(await layout.managed('web', vm.uid), { ...ended, run: null });
  },
);
