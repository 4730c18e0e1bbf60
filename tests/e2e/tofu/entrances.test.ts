/** Flags, a file, the real tofu and the page in Chromium send the same changes, and get the same codes and notes. */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { guarded } from '@n3x/agent/access/test-access';
import { settle, withData } from '@n3x/agent/access/test-data';
import { VM_FLAGS } from '@n3x/cli/sdk/requests/vm-flags';
import { runCli } from '@n3x/cli/testing/run-cli';
import type { NoteCode, WithNotes } from '@n3x/core/model/note';
import t, { type Test } from 'tap';
import { launch, show } from '../../web/browser.ts';
import { person, SSH_KEY } from '../../web/person.ts';
import { HEAD, Workspace } from './workspace.ts';

/** The notes of a change, or its error. */
type Said = { readonly code: string; readonly message: string }[];
type Answer = WithNotes & { readonly error?: Said[number] };
type Declared = { readonly kind: string; readonly name: string; readonly [field: string]: unknown };
type Person = Awaited<ReturnType<typeof person>>;

const timeout = 600_000;
t.setTimeout(timeout);
const browser = await launch();
t.teardown(() => browser.close());
const lab = await guarded(t);
const { state } = withData(lab, 100_000);
const { socket, directory } = lab.one;

function saidIn({ error, notes = [], noteCodes = [] }: Answer): Said {
  if (error !== undefined) return [{ code: error.code, message: error.message }];
  return notes.map((message, at) => ({ code: noteCodes[at] ?? '', message }));
}

/** The entrances of one user, except for the page. */
async function entrances(key = '') {
  const env = { N3X_SOCKET: socket, ...(key && { N3X_TOKEN: key }) };
  const workspace = await Workspace.create(directory, env, `${HEAD}provider "n3x" { wait = false }\n`);
  const ctl = async (args: string[]) => {
    const { stdout, stderr } = await runCli([...args, '-o', 'json'], { env, cwd: directory });
    return JSON.parse(stderr || stdout);
  };
  return {
    flags: async (...args: string[]) => saidIn(await ctl(args)),
    async file(verb: 'diff' | 'apply', object: Declared): Promise<Said> {
      await writeFile(join(directory, 'it.json'), JSON.stringify([{ collection: key ? 'shop.tofu' : 'tofu' }, object]));
      const answer = await ctl([verb, '-f', 'it.json']);
      return saidIn(answer.error ? answer : (answer.plan ?? answer).objects[0]);
    },
    async tofu(verb: 'plan' | 'apply', { kind, ...settings }: Declared): Promise<Said> {
      const json = JSON.stringify({ resource: { [`n3x_${kind}`]: { it: settings } } });
      await workspace.write(
        'it.tf.json',
        json.replace(/"\w+":/g, (name) => name.replace(/[A-Z]/g, '_$&').toLowerCase()),
      );
      const lines = (await workspace.run(`${verb} -json`)).stdout.trim().split('\n');
      const all = lines.flatMap((line) => JSON.parse(line).diagnostic ?? []);
      const errors = all.filter(({ severity }) => severity === 'error');
      return (errors.length > 0 ? errors : all).map(({ detail, summary }) => ({ code: detail, message: summary }));
    },
  };
}

/** What the dry run of the open form gets after `enter`. The form must show all of it. */
async function byPage(t: Test, me: Person, enter: () => Promise<unknown>): Promise<Said> {
  await me.dryRun();
  const [response] = await Promise.all([me.page.waitForResponse(/dryRun=true/), enter()]);
  const said = saidIn(await response.json());
  const plain = (text: string) => text.replace(/[`"]/g, '').toLowerCase();
  const shown = plain(await me.dryRun());
  // The page has its own names for flags, and a button for a command with flags.
  for (const { code, message } of said) {
    for (const part of message.split(/`[^`]*--[^`]*`|--failover \w+|--[\w-]+/).filter(Boolean))
      t.match(shown, plain(part), `the page shows ${code}`);
  }
  await me.press('Cancel', 'dialog');
  return said;
}

/** Files and tofu put the object or its place before a message. */
function allAgree(t: Test, byFlags: Said, others: Record<string, Said>): void {
  for (const [entrance, said] of Object.entries(others)) {
    const bare = said.map(({ code, message }) => ({
      code,
      message: byFlags.find((one) => message.endsWith(one.message))?.message ?? message,
    }));
    t.strictSame(bare, byFlags, entrance);
  }
}

const codesOf = (said: Said) => said.map(({ code }) => code);

function web({ boot = {}, source = {}, spec = {} }: Partial<Record<'boot' | 'source' | 'spec', object>>): Declared {
  const volumes = [{ name: 'root', sizeMib: 256, fsType: 'none' }];
  const whole = {
    kind: 'inline',
    volumes,
    sshKeys: [`${SSH_KEY} ann`],
    boot: { firmware: 'uefi', ...boot },
    ...source,
  };
  return { kind: 'vm', name: 'web', spec: { source: whole, readiness: { type: 'process' }, ...spec } };
}

const OTHER_KEY = `${SSH_KEY.slice(0, -1)}B bob`;
const CUT_KEY = SSH_KEY.slice(0, -8);
const userData = (text: string) => ['--user-data', text, web({ boot: { userData: text } })] as const;

/** A flag with its value, the same change in a file, and the first codes that it gets. */
const CHANGES: (readonly [string, string, Declared, ...(NoteCode | `N3X_${string}`)[]])[] = [
  ['--priority', '-5', web({ spec: { priority: -5 } }), 'NoRestart'],
  ['--ssh-key', OTHER_KEY, web({ source: { sshKeys: [`${OTHER_KEY}\n`] } }), 'KeysDelayed'],
  ['--nic', 'e1000', web({ boot: { nic: 'e1000' } }), 'GuestRestarts', 'HardwareUnchecked'],
  [...userData('#cloud-config\nruncmd: [a]\nruncmd: [b]\n'), 'UserDataFirstBoot'],
  [...userData('#cloud-config\npackages:\n\t- nginx\n'), 'N3X_INVALID'],
  [...userData('#cloud-config packages: [nginx]\n'), 'N3X_INVALID'],
  ['--ssh-key', CUT_KEY, web({ source: { sshKeys: [CUT_KEY] } }), 'N3X_INVALID'],
  ['--cloud-init', 'off', web({ boot: { cloudInit: false } }), 'N3X_INVALID'],
  ['--failover', 'restart', web({ spec: { failover: 'restart' } }), 'AwaitsFence'],
  ['--host', 'n2', web({ spec: { placement: { host: 'n2' } } }), 'N3X_REFUSED'],
];

async function edit(t: Test, me: Person, flag: string, value: string): Promise<Said> {
  await me.press(flag === '--nic' ? 'Edit Card model' : 'Edit');
  if (flag === '--nic') await me.tick('Now, with a restart');
  const field = me.page.locator(`#field-${VM_FLAGS.find(({ long }) => long === flag)?.name}`);
  await me.dryRun();
  for (const part of await me.page.locator('dialog summary').all()) await part.click();
  const isList = await field.evaluate((node) => node.tagName === 'SELECT');
  return await byPage(t, me, () => (isList ? field.selectOption(value) : field.fill(value)));
}

await t.test('changes of a running VM', { timeout }, async (t) => {
  const by = await entrances();
  allAgree(t, await by.file('diff', web({})), { tofu: await by.tofu('apply', web({})) });
  settle(lab.cluster);
  t.equal(state.vm('web')?.status.phase, 'running');
  const me = await person(t, browser, socket, directory);
  await show(me.page, '/vms/web?tab=hardware');
  const before = state.vm('web');
  for (const [flag, value, declared, ...codes] of CHANGES) {
    await t.test(`${flag} gets ${codes.join(', ')}`, { timeout }, async (t) => {
      // The page has no field for user-data.
      const isFile = flag === '--user-data';
      if (isFile) await writeFile(join(directory, 'user-data'), value);
      const isWrong = codes.some((code) => code.startsWith('N3X_'));
      const said = await by.flags(
        'vm',
        'update',
        'web',
        `${flag}=${isFile ? 'user-data' : value}`,
        ...(isWrong ? [] : ['--dry-run']),
      );
      t.strictSame(codesOf(said).slice(0, codes.length), codes);
      allAgree(t, said, {
        file: await by.file(isWrong ? 'apply' : 'diff', declared),
        tofu: await by.tofu(codes.includes('N3X_INVALID') ? 'apply' : 'plan', declared),
        ...(!isFile && { page: await edit(t, me, flag, value) }),
      });
    });
  }
  const waiting = { ...web({ spec: { memoryMib: 1024 } }), atNextStart: true };
  const said = await by.flags('vm', 'update', 'web', '--memory=1G', '--at-next-start', '--dry-run');
  t.strictSame(codesOf(said), ['ChangesPending']);
  await me.press('Edit Memory');
  const page = await byPage(t, me, () => me.fill({ Memory: '1G' }));
  allAgree(t, said, { file: await by.file('diff', waiting), tofu: await by.tofu('plan', waiting), page });
  t.strictSame(state.vm('web'), before, 'nothing has changed');
  await by.tofu('apply', waiting);
  t.strictSame([state.vm('web')?.pending?.fields, state.vm('web')?.revision], [['memoryMib'], undefined]);
  t.strictSame(await by.tofu('plan', waiting), [], 'a pending change is no drift');
  t.strictSame(me.errors, []);
});

await t.test('the approval of an image', { timeout }, async (t) => {
  // The hosts of this test download nothing.
  const url = 'http://ann:sesame@127.0.0.1:1/Grüße 1.qcow2?sig=sesame';
  const key = lab.user('dev', { role: 'member', project: 'shop' }).text;
  const by = await entrances(key);
  const me = await person(t, browser, socket, directory, { key });
  await me.follow('Images');
  const source = { type: 'url', url };
  const ask = async (names: readonly [string, string, string, string]) => {
    const said = await by.flags('image', 'create', `shop.${names[0]}`, url, '--no-wait');
    await me.press('Add image');
    await me.tick('A URL');
    await me.fill({ Name: names[1] });
    allAgree(t, said, {
      page: await byPage(t, me, () => me.fill({ URL: url })),
      file: await by.file('apply', { kind: 'image', name: `shop.${names[2]}`, source }),
      // An apply would wait for the download.
      ...(said.length > 0 && {
        tofu: await by.tofu('apply', { kind: 'image', name: names[3], project: 'shop', source }),
      }),
    });
    return said;
  };
  const refusal = await ask(['disk', 'disk', 'disk', 'disk']);
  t.strictSame(codesOf(refusal), ['N3X_FORBIDDEN']);
  t.match(refusal[0]?.message, /^(?!.*sesame).*project set shop --image/);

  const admin = await entrances();
  const flake = 'path:/srv/vms';
  const approved = { images: [url], sources: [flake] };
  const said = await admin.flags('project', 'set', 'shop', '--image', url, '--source', flake);
  t.strictSame(codesOf(said), ['SourceGivesRoot']);
  allAgree(t, said, {
    file: await admin.file('apply', { kind: 'project', name: 'by-file', approved }),
    tofu: await admin.tofu('apply', { kind: 'project', name: 'by-tofu', approved }),
  });
  for (const name of ['shop', 'by-file', 'by-tofu'])
    t.strictSame(
      state.table('project').get(name)?.approved?.images,
      ['http://127.0.0.1:1/Gr%C3%BC%C3%9Fe%201.qcow2?...'],
      name,
    );

  t.strictSame(await ask(['a', 'b', 'c', 'd']), []);
  const asFlake = await by.flags('vm', 'create', 'shop.own', '--flake', `${new URL(url)}#own`);
  t.strictSame(codesOf(asFlake), ['N3X_FORBIDDEN']);
});
