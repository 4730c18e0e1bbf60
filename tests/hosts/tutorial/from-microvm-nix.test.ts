/**
 * Types the commands of docs/start/from-microvm-nix.md in their order, and asks the guest and the hosts for what the page
 * promises. The deploys are those of the double of NixOS, with the values of the page's Nix.
 */
import { stripVTControlCharacters } from 'node:util';
import t, { type Test } from 'tap';
import { until } from '../../e2e/until.ts';
import { type Deployed, deploy } from '../deploys/deploy.ts';
import type { Host } from '../host.ts';
import { pidOn, STEP_MS, sh } from '../own-data/wiki.ts';
import { askGuest, giveSecret, Page, Repository, SECRET, SHARE, startHosts, wiki } from './from-microvm-nix.ts';

t.setTimeout(15 * STEP_MS);
const page = new Page();
const repository = await Repository.make(t);
const lab = await startHosts(t);
const n1 = lab.host('n1');
const n2 = lab.host('n2');
const n3 = lab.host('n3');

const hostOf = (line: string) => lab.host(/# on (n\d)/.exec(line)?.[1] ?? 'n1');

/** Runs a line in root's terminal. It must succeed, so it must ask no question unless it has an `answer`. */
async function type(line: string, host = hostOf(line), answer = ''): Promise<string> {
  const terminal = ['script', '-qec', `stty cols 120 rows 40; cd /srv; ${line}`, '/dev/null'] as const;
  const { code, stdout } = await host.run(terminal, { input: answer, timeoutMs: STEP_MS });
  // Spinners overwrite their line.
  const output = stripVTControlCharacters(stdout).replace(/\r+\n/g, '\n').replace(/.*\r/g, '');
  t.comment(`${host.name}# ${line}\n${output}`);
  if (code !== 0) throw new Error(`${line} ends with ${code} on ${host.name}: ${output}`);
  return output;
}

const typeNext = (words: string) => type(page.next(words));

/** Runs a line that asks for a word. The first try only reads the question. */
async function confirm(line: string): Promise<void> {
  const question = await type(line, hostOf(line), '\n').catch((error: Error) => error.message);
  const word = /Type (.+) to continue/.exec(question)?.[1];
  if (word === undefined) throw new Error(`${line} does not ask: ${question}`);
  await type(line, hostOf(line), `${word}\n`);
}

/** Repeats a line until its output passes. */
async function repeat(line: string, passes: (output: string) => boolean): Promise<void> {
  let output = '';
  await until(`${line} shows what the page says`, STEP_MS, async () => {
    output = await sh(hostOf(line), line);
    return passes(output);
  }).finally(() => t.comment(`${hostOf(line).name}# ${line}\n${output}`));
}

/** What a table has under a heading, in the first row that has this word. */
function cell(table: string, word: string, heading: string): string | undefined {
  const rows = table.split('\n');
  const column = rows.map((row) => row.search(`\\b${heading}\\b`)).find((index) => index >= 0);
  const row = rows.find((one) => one.split(' ').includes(word));
  return column === undefined ? undefined : row?.slice(column).split('  ')[0];
}

async function switchTo(host: Host, settings: Omit<Deployed, 'blocks'>): Promise<void> {
  const { code, stderr } = await deploy(lab, host, { ...settings, blocks: host === n1 ? wiki() : {} });
  const log = await sh(host, 'journalctl -o cat -t n3x-deploy -n 12');
  if (code !== 0) throw new Error(`the deploy of ${host.name} ends with ${code}: ${stderr}\n${log}`);
}

/** The guest keeps the same text in its share and in its image. */
const FILES = '/var/lib/wiki/db.sqlite /var/log';
const write = (text: string) => askGuest(lab, `echo ${text} | tee ${FILES}; sync`);
const guestHas = () => askGuest(lab, `cat ${FILES} ${SECRET.guest}`);
const having = (text: string) => `${text}\n${text}\nswordfish`;
const bootId = () => askGuest(lab, 'cat /proc/sys/kernel/random/boot_id');

/** The copies of the share's file on n1 that have this text. */
const copiesOf = async (text: string) =>
  (await n1.run(['grep', '-rlsx', '--include=db.sqlite', text, '/var/lib'])).stdout;

async function step(name: string, run: (t: Test) => Promise<void>): Promise<void> {
  if (t.passing()) await t.test(name, { timeout: 4 * STEP_MS }, run);
}

let password = '';

await step('the guest runs under microvm.nix', async (t) => {
  await giveSecret(n1, SECRET.host, 'swordfish', 'microvm');
  for (const host of lab.hosts) await switchTo(host, { n3x: 'none' });
  await write('monday');
  t.equal(await guestHas(), having('monday'));
});

await step('1. Turn n3x on', async (t) => {
  const pid = await pidOn(n1);
  await repository.type(page.next('git subtree add'));
  await repository.write(page.next('manageMicrovms'));
  page.next('nixos-rebuild switch');
  page.next('colmena apply');
  await switchTo(n1, await repository.evaluate());
  t.match(await typeNext('vm list'), /^wiki .*running/m);
  t.equal(await pidOn(n1), pid, 'the guest is the same process');

  const broken = { ...(await repository.evaluate()), blocks: wiki('echo "this build is broken" >&2; exit 1') };
  t.not((await deploy(lab, n1, broken)).code, 0, 'a guest that does not boot fails the deploy');
  t.match(await typeNext('vm logs'), 'this build is broken');
  t.equal(await guestHas(), having('monday'));
  const boot = await bootId();
  await typeNext('vm restart');
  await until('the guest has restarted', STEP_MS, async () => (await bootId()) !== boot);
});

await step('2. Add nightly backups', async (t) => {
  password = (await repository.type(page.next('/dev/urandom'))).trim();
  await giveSecret(n1, '/run/secrets/restic', password);
  await repository.write(page.next('backupTargets'));
  await switchTo(n1, await repository.evaluate());
  await typeNext('host deploy');
  await typeNext('volume adopt');
  await typeNext('vm restart');
  await typeNext('backup create');
  t.equal(cell(await typeNext('vm gaps'), 'wiki', 'BACKUPS'), 'yes (nightly)');
  t.equal(await guestHas(), having('monday'));
  t.equal(await n1.read(`${SHARE}/db.sqlite`), 'monday\n', 'the data stays where it is');
});

await step("3. Get yesterday's file", async (t) => {
  await write('tuesday');
  const boot = await bootId();
  const id = cell(await typeNext('backup list'), 'wiki', 'ID') ?? '';
  t.match(await type(page.next('backup files').replace('ID', id)), 'db.sqlite');
  await type(page.next('backup get').replace('ID', id));
  t.equal(await n1.read('/srv/db.sqlite'), 'monday\n');
  await repository.write(page.next('libguestfs'));
  t.same([await bootId(), await guestHas()], [boot, having('tuesday')], 'the guest keeps running');
});

await step('4. Restore a guest', async (t) => {
  await typeNext('backup restore');
  t.equal(await guestHas(), having('monday'));
  await confirm(page.next('volume prune'));
  const orphans = page.next('host orphans');
  await repeat(orphans, (output) => output.includes('SET ASIDE'));
  const name = cell(await type(orphans), 'n1', 'SET ASIDE') ?? '';
  await confirm(page.next('host orphans delete').replace('NAME', name));
  await until('the old folder is deleted', STEP_MS, async () => (await copiesOf('tuesday')) === '');
  await write('wednesday');
});

await step('5. Add two hosts', async (t) => {
  const pid = await pidOn(n1);
  await repository.write(page.next('openFirewall'));
  for (const host of [n2, n3]) await giveSecret(host, '/run/secrets/restic', password);
  for (const host of lab.hosts) await switchTo(host, await repository.evaluate());
  const create = page.next('token create');
  const join = page.next('cluster join');
  for (const host of [hostOf(join), n3]) {
    const tokens = (await type(create)).match(/^n3x.*/gm) ?? [];
    t.equal(tokens.length, 1, 'one line begins with "n3x"');
    await type(join.replace('TOKEN', tokens[0] ?? ''), host);
  }
  await repeat(page.next('cluster status'), (output) => output.includes('3 of 3 voters reachable'));
  t.equal(await pidOn(n1), pid, 'the guest keeps running');
});

await step('6. Let a guest fail over', async () => {
  await switchTo(n1, await repository.evaluate(page.next('failover')));
  await repeat(page.next('vm gaps'), (output) => /^yes\b/.test(cell(output, 'wiki', 'FAILOVER') ?? ''));
});

await step('7. Try the loss of a host', async (t) => {
  const show = page.next('vm show');
  const pulled = performance.now();
  await n1.cable(false);
  await type(show);
  t.equal(await guestHas(), having('wednesday'), 'the guest is back at its address, with its data and its secret');
  t.ok(performance.now() - pulled > 120_000, 'it has waited two minutes');
  const other = (await pidOn(n2)) === 0 ? n3 : n2;
  t.not(await pidOn(other), 0);
  t.match(await type(show), other.name);
  await write('thursday');

  await n1.cable(true);
  await repeat(page.next('host list'), (output) => /^n1 .*\bup\b/m.test(output));
  await typeNext('vm migrate');
  await confirm(page.next('volume prune'));
  t.equal(await guestHas(), having('thursday'));
  t.same([(await pidOn(n1)) > 0, await pidOn(other)], [true, 0], 'the guest is at home');
  t.equal(await n1.read(`${SHARE}/db.sqlite`), 'thursday\n');
  await until('the old data is deleted', STEP_MS, async () => (await copiesOf('wednesday')) === '');
});

await step('Leave n3x', async (t) => {
  await write('friday');
  await typeNext('vm release');
  t.equal(await guestHas(), having('friday'));
  const leave = page.next('cluster leave');
  const prune = page.next('volume prune');
  for (const host of [n3, n2])
    await type(leave, host).catch(async (error: Error) => {
      if (!error.message.includes('volume prune')) throw error;
      await confirm(prune);
      await type(leave, host);
    });
  for (const host of lab.hosts) await switchTo(host, { n3x: 'none' });
  t.equal(await guestHas(), having('friday'));
  t.same([(await pidOn(n1)) > 0, await n1.daemonPid()], [true, 0], 'microvm.nix runs the guest');
  t.equal(await sh(n1, `stat -c %F ${SHARE} ${SHARE}/../var.img`), 'directory\nregular file\n');
  const restic = 'restic --no-cache --repo /mnt/nas/n3x --password-file /run/secrets/restic';
  t.match(await sh(n1, `${restic} find db.sqlite`), 'db.sqlite', 'restic alone reads the backup');
});

t.same(page.left, [], 'the page has no other commands');
t.same(lab.watch.violations, [], 'the guest never ran twice');
