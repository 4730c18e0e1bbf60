import t from 'tap';
import { EXIT_CODE_MEANINGS } from '../output/exit-codes.ts';
import { runCli } from '../testing/run-cli.ts';
import { allVerbs, commandTree } from '../testing/tree.ts';

const help = async (line: string) => (await runCli(line.split(' '))).stdout;
/** The options that a help explains. */
const explained = (text: string) =>
  [...text.matchAll(/^ {2}(?:-\w, )?(--[\w-]+)(?: \S+)? {2}/gm)].map(([, long]) => long);

t.test('every verb shows about a dozen options, and all on request', async (t) => {
  for (const { path, command, common = [] } of allVerbs()) {
    const all = command.options.filter(({ hidden }) => !hidden);
    const short = await help(`${path} --help`);
    const shown = explained(short);
    const whole = explained(await help(`${path} --help-all`));
    const required = all.filter(({ mandatory }) => mandatory).map(({ long }) => long);
    const found = {
      isShort: shown.length <= 14,
      namesTheRest: short.includes(`"n3xctl ${path} --help-all"`),
      missing: [...common, ...required].filter((long) => !shown.includes(long)),
      missingInAll: all.map(({ long }) => long).filter((long) => !whole.includes(long)),
    };
    t.strictSame(found, { isShort: true, namesTheRest: true, missing: [], missingInAll: [] }, path);
  }
  t.equal(explained(await help('vm create --help')).length, 12);
  t.match(await help('vm create --help'), /has \d\d more options: Guest; .*Placement/s);
  t.match(await help('vm create --help'), /--flake <ref>.*Global Options:\n {2}--socket, /s);
});

t.test('a flag outside of the short help works, and is completed', async (t) => {
  t.notMatch(await help('vm create --help'), '--stop-timeout');
  t.match(await help('__complete -- vm create --stop-t'), /^--stop-timeout\t/);
  t.match(await runCli('vm create a --stop-timeout 1s --socket /nowhere'.split(' ')), { code: 8 });
});

t.test('the commands have groups', async (t) => {
  const short = await help('--help');
  t.match(short, /^Usage: n3xctl \[options\] <command>\n/);
  const groups = short.split('\n\n').filter((section) => /^[^\n]+:\n {2}\w/.test(section));
  const names = groups.map((group) => group.match(/(?<=^ {2})\w+/gm) ?? []);
  t.ok(names.every(({ length }) => length <= 10));
  const commands = commandTree().commands.map((command) => command.name());
  t.strictSame(
    names.flat(),
    commands.filter((name) => !name.startsWith('__')),
  );
  const whole = await help('--help-all');
  for (const [code, meaning] of EXIT_CODE_MEANINGS) t.ok(whole.includes(`  ${code}  ${meaning}\n`));
  t.notMatch(short, 'Exit codes:');
  t.match(await help('vm --help-all'), /Commands:.*Options:/s, 'verbs first');
});

t.test('snapshots have one place in the short help', async (t) => {
  for (const noun of ['vm', 'volume']) {
    t.notMatch(await help(`${noun} --help`), /^ {2}snapshot /m);
    t.match(await help(`${noun} --help-all`), /^ {2}snapshot /m);
  }
});

t.test('the ways to ask for help', async (t) => {
  t.equal(await help('help vm create'), await help('vm create --help'));
  t.equal(await help('help vm create --help-all'), await help('vm create web --help-all'));
  t.equal(await help('--help-all vm create'), await help('vm create --help-all'));
  t.match(await runCli(['help', 'vm', 'creat']), { code: 2, stderr: /did you mean create\?/ });
  t.match(await runCli(['vm', 'creat', '--help-all']), { code: 2, stderr: /did you mean create\?/ });
  t.match(await runCli('vm exec web --socket /nowhere -- ls --help-all'.split(' ')), { code: 8 }, 'a command keeps it');
  for (const line of [[], ['vm']]) {
    const bare = await runCli(line);
    t.same([bare.code, bare.stdout], [2, '']);
    t.match(bare.stderr, /^Usage: n3xctl/);
  }
});
