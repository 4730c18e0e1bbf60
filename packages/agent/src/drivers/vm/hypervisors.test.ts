/** Hypervisors other than QEMU: their control sockets, and scripts that use them as microvm.nix's runners do. */
import { once } from 'node:events';
import { chmod, mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { vmSpecSchema } from '@n3x/core/model/vm/vm';
import t from 'tap';
import { FenceDirectory } from '../fence/fence-directory.ts';
import { Layout } from '../microvm/layout.ts';
import { readRunner } from '../microvm/runner.ts';
import { openGuestPort } from './ports/guest-port.ts';
import { DirectSupervisor } from './supervise/direct-supervisor.ts';
import { eventually } from './test-host.ts';

t.setTimeout(300_000);

const PROGRAM = `exec "${process.execPath}" "${join(import.meta.dirname, 'test-hypervisor.ts')}"`;

/** The scripts of each. Set N3X_TEST_RUNNERS to a JSON file with `run` and `shutdown` of each to take other ones. */
const SCRIPTS: Readonly<Record<string, { readonly run: string; readonly shutdown: string }>> =
  process.env['N3X_TEST_RUNNERS'] === undefined
    ? {
        'cloud-hypervisor': {
          run: `rm -f vm.sock notify.vsock\n${PROGRAM} --api-socket vm.sock --vsock cid=42,socket=notify.vsock`,
          shutdown: `curl -s --unix-socket vm.sock -X PUT http://localhost/api/v1/vm.power-button
while kill -0 "$MAINPID" 2>/dev/null; do sleep 0.1; done`,
        },
        firecracker: {
          run: `rm -f vm.sock notify.vsock\necho '{"vsock":{"guest_cid":42,"uds_path":"notify.vsock"}}' >vm.json
${PROGRAM} --config-file vm.json --api-sock vm.sock`,
          shutdown: `curl -s --unix-socket vm.sock -X PUT http://localhost/actions -d '{ "action_type": "SendCtrlAltDel" }'
while [ -e "/proc/$MAINPID" ]; do sleep 0.1; done`,
        },
      }
    : JSON.parse(await readFile(process.env['N3X_TEST_RUNNERS'], 'utf8'));

for (const [hypervisor, scripts] of Object.entries(SCRIPTS)) {
  t.test(`${hypervisor}: starts, lets ssh in, and shuts its guest down`, async (t) => {
    const directory = await mkdtemp(join(tmpdir(), 'n3x-vmm-'));
    const runner = join(directory, 'runner');
    await mkdir(join(runner, 'bin'), { recursive: true });
    await mkdir(join(runner, 'share/microvm'), { recursive: true });
    for (const [name, text] of Object.entries({ 'microvm-run': scripts.run, 'microvm-shutdown': scripts.shutdown })) {
      await writeFile(join(runner, 'bin', name), `#!/bin/bash\n${text}\n`);
      await chmod(join(runner, 'bin', name), 0o755);
    }
    await writeFile(join(runner, 'share/microvm/hypervisor'), `${hypervisor}\n`);
    await writeFile(join(runner, 'share/microvm/vsock-cid'), '42\n');
    const layout = new Layout({
      stateDir: join(directory, 'vms'),
      gcrootsDir: join(directory, 'roots'),
      owner: undefined,
    });
    const marker = { format: 1, uid: 'u', epoch: 1, builtGeneration: 1, restarts: 0, volumes: [], run: null } as const;
    await layout.create('vm', { ...marker, volumes: [] });
    const log: string[] = [];
    const supervisor = new DirectSupervisor({
      layout,
      fence: await FenceDirectory.open(join(directory, 'run'), join(directory, 'vms')),
      environment: () => ({}),
      onExit: () => undefined,
      log: (event) => log.push(event),
    });
    t.teardown(async () => {
      await supervisor.stop('vm', 0);
      await rm(directory, { recursive: true, force: true, maxRetries: 5 });
    });
    const console = () => readFile(layout.path('vm', 'console.log'), 'utf8');

    await supervisor.start('vm', runner, { restarts: 0, generation: 1, again: false, fenced: false });
    await eventually(async () => (await console()).includes('n3x-guest-ready'));
    const claim = await layout.claim('vm');
    const pid = claim.kind === 'managed' ? (claim.marker.run?.pid ?? 0) : 0;
    const spec = vmSpecSchema.parse({ source: { kind: 'inline', hypervisor } });
    const vm = { name: 'vm', spec, allocation: { cid: 42, macs: [], interfaceNames: [], hostPorts: [] } };
    const facts = await readRunner(runner);
    const stream = await openGuestPort({ vm, directory: layout.directory('vm'), pid, runner: facts }, 22);
    t.match(String((await once(stream, 'data'))[0]), /^SSH-2\.0-guest/);
    stream.destroy();

    await supervisor.stop('vm', 60_000);
    t.match(await console(), /guest: shutting down/);
    t.notOk(log.includes('microvm.stoppedHard'), 'in good order');
  });
}
