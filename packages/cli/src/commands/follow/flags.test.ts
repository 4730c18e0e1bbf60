import { execFileSync } from 'node:child_process';
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { windowText } from '@n3x/core/model/follow/window';
import t from 'tap';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import { scratchDirectory } from '../../testing/api-double.ts';
import { parseBranch } from './branch-flag.ts';
import { parseWindow } from './window-flag.ts';

t.test('a window is read as people write it, and as `follow show` prints it', async (t) => {
  const cases = {
    'Sun 03:00-05:00': 'Sun 03:00-05:00 UTC',
    'Sat,Sun 3:00-5:00': 'Sat,Sun 03:00-05:00 UTC',
    ' sunday, SATURDAY  3:00 - 5:00 ': 'Sat,Sun 03:00-05:00 UTC',
    'Mon..Fri 22:00-02:00': 'Mon,Tue,Wed,Thu,Fri 22:00-02:00 UTC',
    'tues - thurs 22:00\u201324:00': 'Tue,Wed,Thu 22:00-00:00 UTC',
    'Fri-Mon,Wed 00:00-24:00': 'Mon,Wed,Fri,Sat,Sun 00:00-00:00 UTC',
    '03:00-05:00': '03:00-05:00 UTC',
    'Sun 03:00-05:00 Europe/Berlin': 'Sun 03:00-05:00 Europe/Berlin',
  };
  for (const [text, wanted] of Object.entries(cases))
    t.equal(windowText({ timeZone: 'UTC', ...parseWindow(text) }), wanted, text);
});

t.test('a wrong window is refused with its wrong part', async (t) => {
  const cases = {
    '': /"" is not a valid window/,
    Sun: /"Sun" is not a valid window/,
    'Sun 3-5': /is not a valid window: write it like "Sun 03:00-05:00"/,
    'Sun 3:00-5:00 pm': /is not a valid window/,
    'Son 03:00-05:00': /"Son" is not one of Mon, /,
    'Mon- 03:00-05:00': /"" is not one of Mon, /,
    'Sun 03:00-25:00': /"25:00" is not a time of day/,
    'Sun 03:00-3:00': /opens and closes at 03:00: for whole days, write 00:00-24:00/,
  };
  for (const [text, message] of Object.entries(cases))
    t.throws(() => parseWindow(text), { name: 'UsageError', message }, text);
});

/** The refusal of a reference, with its hint. */
function refusal(text: string, cwd = '/'): string {
  try {
    return `accepted ${parseBranch(text, { cwd, env: { PATH: process.env['PATH'] } })}`;
  } catch (error) {
    if (error instanceof UsageError) return `${error.message}\n${error.hint ?? ''}`;
    throw error;
  }
}

t.test('another way to name a repository is answered with a reference that works', async (t) => {
  const cases = {
    'github:me/infra': 'git+https://github.com/me/infra?ref=main',
    'github:me/infra/prod?dir=site': 'git+https://github.com/me/infra?ref=prod&dir=site',
    'gitlab:me/infra?host=git.example.org&ref=prod': 'git+https://git.example.org/me/infra?ref=prod',
    'git@host:me/infra.git': 'git+ssh://git@host/me/infra.git?ref=main',
    'me@host:infra': 'git+ssh://me@host/~/infra?ref=main',
    'git+ssh://git@host:me/infra?ref=prod': 'git+ssh://git@host/me/infra?ref=prod',
    'ssh://git@host:2222/infra': 'git+ssh://git@host:2222/infra?ref=main',
    'git+ssh://host/infra?dir=site': 'git+ssh://host/infra?ref=main&dir=site',
    'git+ssh://host/infra?ref=prod&rev=abc#n1': 'git+ssh://host/infra?ref=prod',
    'https://me:hush@host/infra.git?token=hush': 'git+https://host/infra.git?ref=main',
    'ssh://me:hush@host/infra': 'git+ssh://me@host/infra?ref=main',
  };
  for (const [text, meant] of Object.entries(cases)) {
    t.equal(/write --flake '(.*?)'/.exec(refusal(text))?.[1], meant, text);
    t.notMatch(refusal(text), 'hush');
    t.equal(refusal(meant), `accepted ${meant}`);
  }
  t.match(
    refusal('github:me/infra'),
    /if the branch is main\n.*private.* 'git\+ssh:\/\/git@github\.com\/me\/infra\?ref=main'/,
  );
  t.notMatch(refusal('https://me:hush/hush@host/infra'), 'hush');
  t.match(refusal('infra'), /^--flake: name a Git repository/);
  for (const url of [
    'git+ssh://git@[2001:db8::1]:22/infra?ref=main',
    'git+file:///srv/a@b?ref=main',
    'git+https://host/@me/infra?ref=main',
  ])
    t.equal(refusal(url), `accepted ${url}`);
});

t.test('a directory is answered with its upstream', async (t) => {
  const cwd = scratchDirectory(t);
  const git = (line: string) => execFileSync('git', ['-C', cwd, ...line.split(' ')]);
  git('init -q -b work');
  t.match(refusal('.', cwd), /cannot fetch a directory of this machine: push it to a Git server/);
  git('remote add origin git@host:me/infra.git');
  t.match(refusal('.', cwd), /write --flake 'git\+ssh:\/\/git@host\/me\/infra\.git\?ref=work'\n/);
  git('config branch.work.merge refs/heads/prod');
  mkdirSync(join(cwd, 'site'));
  t.match(refusal('./site', cwd), /infra\.git\?ref=prod&dir=site'/);
});
