/**
 * `npm start`: runs three n3xd on this machine as one cluster with one microVM, until Ctrl-C. With `--once`, it ends as
 * soon as the guest has booted. In both cases it ends everything that it started, and removes its files.
 */
import { execFile } from 'node:child_process';
import { join, relative, resolve } from 'node:path';
import { parseArgs, promisify, stripVTControlCharacters } from 'node:util';
import type { VmView } from '@n3x/core/api/schemas';
import { DevCluster } from './dev-cluster/cluster.ts';
import { type Place, StartError, takePlace } from './dev-cluster/place.ts';
import { makeSshKey } from './dev-cluster/ssh-key.ts';

const CLONE = resolve(import.meta.dirname, '..');
const HOSTS = ['n1', 'n2', 'n3'];
const GUEST_PORT = 80;
/** The first host serves its metrics here, if the port is free. */
const METRICS_PORT = 9420;
const BOOT_TIMEOUT = '120s';
/** The cluster chooses the host's port. So it can take another one after a failover, when the frozen guest still has the first. */
const hello = (publicKey: string) => [
  ...['vm', 'create', 'hello', '--memory', '256M', '--ssh-key', publicKey],
  ...['--forward', `${GUEST_PORT}`, '--ready', `http:${GUEST_PORT}`],
];

const USAGE = `Usage: npm start [-- OPTIONS]

  --once        end as soon as the guest has booted
  --image       also boot a VM from a disk image, with UEFI and a screen
  --pool DIR    keep the volumes in a new folder in DIR. On XFS or btrfs, snapshots are instant
  --help        show this text`;

const began = performance.now();
const ended = new AbortController();
let signals = 0;
for (const name of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) {
  process.on(name, () => {
    signals += 1;
    ended.abort(new StartError(`ended by ${name}`));
  });
}

function say(text: string): void {
  console.log(`\n[${((performance.now() - began) / 1000).toFixed(1).padStart(4)} s] ${text}`);
}

/** Shows a command as typed, and its output. */
function show(args: readonly string[], printed: string): void {
  console.log(`$ npx n3xctl ${args.join(' ')}`);
  // A guest's console may send queries to the terminal, whose answers would end up in the user's shell.
  const text = stripVTControlCharacters(printed).trimEnd();
  if (text !== '') console.log(text);
}

/** Starts everything. Returns the command for logging into the guest. */
async function bringUp(cluster: DevCluster, place: Place, withImage: boolean): Promise<string> {
  const { control } = cluster;
  const ctl = async (socket: string, args: readonly string[]) =>
    show(args, await control.must(socket, args, ended.signal));

  say(`starting ${HOSTS.length} n3xd on this machine: ${HOSTS.join(', ')}`);
  await cluster.start(HOSTS, METRICS_PORT);
  const [first, ...others] = cluster.daemons;
  if (first === undefined) throw new StartError('no n3xd was started');

  say('forming one cluster, with a join token for each host');
  await ctl(first.socket, ['cluster', 'init']);
  for (const daemon of others) {
    const answer = await control.json(first.socket, ['token', 'create'], ended.signal);
    const token = typeof answer === 'object' && answer !== null && 'token' in answer ? answer.token : undefined;
    if (typeof token !== 'string') throw new StartError('n3xctl token create printed no token');
    const printed = await control.must(daemon.socket, ['cluster', 'join', token], ended.signal);
    show(['cluster', 'join', `TOKEN   # on ${daemon.name}`], printed);
  }
  await cluster.formed();
  await ctl(first.socket, ['host', 'list']);

  say('creating the microVM hello and waiting for its guest to boot');
  // Not everyone has a key, and a key with a password would not work here.
  const key = relative(process.cwd(), await makeSshKey(place.root));
  await ctl(first.socket, [...hello(`${key}.pub`), '--wait', '--timeout', BOOT_TIMEOUT]);
  await ctl(first.socket, ['vm', 'list']);

  say("the guest's answer");
  await ctl(first.socket, ['vm', 'logs', 'hello', '--lines', '20']);
  const { allocation } = (await control.json(first.socket, ['vm', 'show', 'hello'], ended.signal)) as VmView;
  const url = `http://127.0.0.1:${allocation.hostPorts[0]}/`;
  const answer = await fetch(url, { signal: AbortSignal.any([ended.signal, AbortSignal.timeout(10_000)]) });
  if (!answer.ok) throw new StartError(`the guest answered ${answer.status} at ${url}`);
  console.log(`$ curl ${url}\n${(await answer.text()).trimEnd()}`);

  say('each host serves its metrics for Prometheus');
  for (const { name, metricsAddress } of cluster.daemons) console.log(`  curl ${metricsAddress}/metrics   # ${name}`);

  say('logging into the guest');
  const login = ['vm', 'ssh', 'hello', '-i', key];
  await ctl(first.socket, [...login, '--', 'uname', '-srm']);
  if (withImage) {
    say('making a small disk image, and booting the VM own from it');
    const images = relative(process.cwd(), join(place.root, 'images'));
    await promisify(execFile)('sh', [join(CLONE, 'examples/tiny-image/make.sh'), images], { signal: ended.signal });
    const guest = ['--image', join(images, 'disk.raw'), '--disk', '1G', '--memory', '256M', '--ssh-key', `${key}.pub`];
    const wait = ['--ready', 'console:n3x-guest-ready', '--wait', '--timeout', BOOT_TIMEOUT];
    await ctl(first.socket, ['vm', 'create', 'own', ...guest, ...wait]);
    console.log('Its screen: npx n3xctl vm screen own');
  }
  return login.join(' ');
}

function sayWhatNext(login: string): void {
  say('everything is running. Try these commands in another terminal, in this clone:');
  console.log(`  npx n3xctl cluster status
  npx n3xctl vm create two --memory 256M --wait
  npx n3xctl vm logs -f hello
  npx n3xctl vm console hello        # Ctrl-] detaches
  npx n3xctl vm restart hello --wait
  npx n3xctl events -f
  npx n3xctl --help
Logs of the daemons: ${join('.n3x', 'n1', 'n3xd.log')} and so on. Ctrl-C ends everything
and deletes the cluster, with its VMs and their data. This trial cluster changes no firewall, so
its guests reach the services on this machine's loopback. On a real host, they do not.

Log into the guest:
  npx n3xctl ${login}

Open the cluster's web page:
  npx n3xctl ui`);
}

function untilEnded(): Promise<void> {
  return new Promise((done) => {
    if (ended.signal.aborted) return done();
    // Signal handlers alone do not keep the process alive, but a timer does.
    const alive = setInterval(() => undefined, 60_000);
    ended.signal.addEventListener('abort', () => {
      clearInterval(alive);
      done();
    });
  });
}

async function main(): Promise<number> {
  const { values } = parseArgs({
    options: {
      once: { type: 'boolean', default: false },
      image: { type: 'boolean', default: false },
      pool: { type: 'string' },
      help: { type: 'boolean' },
    },
  });
  if (values.help === true) {
    console.log(USAGE);
    return 0;
  }
  // npm runs scripts in the clone, and tells where the user was.
  const poolsIn = values.pool === undefined ? undefined : resolve(process.env['INIT_CWD'] ?? '', values.pool);
  const place = await takePlace(CLONE, poolsIn);
  const cluster = new DevCluster(place, ended.signal);
  let reason: string | undefined;
  try {
    const login = await bringUp(cluster, place, values.image);
    if (!values.once) {
      sayWhatNext(login);
      await untilEnded();
    }
  } catch (error) {
    reason = describe(ended.signal.aborted ? ended.signal.reason : error);
  }
  // Ctrl-C is the normal way to end a running cluster.
  say('ending everything');
  const before = signals;
  const impatient = setInterval(() => {
    if (signals <= before) return;
    clearInterval(impatient);
    void cluster.end(false);
  }, 100);
  const problems = await cluster.end(true);
  clearInterval(impatient);
  for (const problem of problems) console.error(problem);
  if (reason === undefined && problems.length > 0) reason = 'some parts did not end cleanly, but nothing is left';
  if (reason === undefined) {
    say(values.once ? 'done: the guest booted, and everything has ended' : 'everything has ended');
    return 0;
  }
  console.error(`\nnpm start failed: ${reason}`);
  return 1;
}

function describe(error: unknown): string {
  if (error instanceof StartError) return error.message;
  if (error instanceof Error)
    return `${error.message}${error.cause instanceof Error ? `: ${error.cause.message}` : ''}`;
  return String(error);
}

try {
  process.exitCode = await main();
} catch (error) {
  console.error(`npm start failed: ${describe(error)}`);
  if (error instanceof TypeError) console.error('`npm start -- --help` lists the options');
  process.exitCode = error instanceof TypeError ? 2 : 1;
}
