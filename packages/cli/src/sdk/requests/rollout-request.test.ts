import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { rolloutCreateRequestSchema } from '@n3x/core/api/rollout-routes';
import t from 'tap';
import { scratchDirectory } from '../../testing/api-double.ts';
import { type RolloutFlags, rolloutRequest } from './rollout-request.ts';

const BASE = { cwd: '/', home: undefined };
const FLAKE = 'github:me/infra';

t.test('flags become the request that they mean', async (t) => {
  const flags: RolloutFlags = {
    flake: FLAKE,
    name: 'spring',
    select: ['role=edge', 'zone=a'],
    canary: '2',
    maxUnavailable: '25%',
    soak: '2m',
    hostTimeout: '20m',
    drain: '0',
    offline: 'wait',
    testOnly: true,
    lock: 'reboots',
    lockSlots: '2',
    health: ['unit:nginx', 'http://127.0.0.1:8080/ok', 'command:/bin/check --fast', 'command:["sh", "-c", "a b"]'],
  };
  const request = rolloutRequest(['n1', 'n2'], flags, BASE);
  t.strictSame(request, {
    action: 'test',
    flake: FLAKE,
    name: 'spring',
    hosts: ['n1', 'n2'],
    select: { role: 'edge', zone: 'a' },
    canary: 2,
    maxUnavailable: '25%',
    soakSeconds: 120,
    timeoutSeconds: 1200,
    drainSeconds: 0,
    offline: 'wait',
    lock: 'reboots',
    lockSlots: 2,
    checks: [
      { type: 'unit', unit: 'nginx' },
      { type: 'http', url: 'http://127.0.0.1:8080/ok' },
      { type: 'command', argv: ['/bin/check', '--fast'] },
      { type: 'command', argv: ['sh', '-c', 'a b'] },
    ],
  });
  t.ok(rolloutCreateRequestSchema.safeParse(request).success);
  t.strictSame(rolloutRequest([], { rebootOnly: true }, BASE), { action: 'reboot' });
});

t.test('wrong flags are named with what would be right', async (t) => {
  const wrong: readonly (readonly [flags: RolloutFlags, message: RegExp])[] = [
    [{ maxUnavailable: '0' }, /^--max-unavailable: "0" is not a number of hosts from 1 to 1024, or a share like 25%$/],
    [{ maxUnavailable: '101%' }, /^--max-unavailable: "101%" /],
    [{ maxUnavailable: '1025' }, /^--max-unavailable: "1025" /],
    [{ canary: '-1' }, /^--canary: "-1" is not a whole number from 0 to 1024$/],
    [{ soak: '8d' }, /^--soak: "8d" is out of range: 0s to 7d$/],
    [{ soak: 'long' }, /^--soak: "long" is not a duration/],
    [{ hostTimeout: '10s' }, /^--host-timeout: "10s" is out of range: 30s to 1d$/],
    [{ drain: '1.5s' }, /^--drain: "1.5s" is not a whole number of seconds$/],
    [{ select: ['edge'] }, /^--select: "edge" is not KEY=VALUE/],
    [{ offline: 'wai' }, /^--offline: "wai" .*did you mean wait\?/],
    [{ health: ['nginx'] }, /^--health: "nginx" is not one of unit:NAME, http:\/\/.*, command:PROGRAM/],
    [{ health: ['unit:a b'] }, /^--health: "a b" is not the name of a systemd unit/],
    [{ health: ['http://'] }, /^--health: "http:\/\/" is not one of /],
    [{ health: ['command: '] }, /^--health: "command: " is not one of /],
    [{ health: ['command:sh -c "a b"'] }, /^--health: .* has quotes, but no shell runs the command$/],
    [{ lockSlots: '2' }, /^--lock-slots: name the lock as well, with --lock$/],
    [{ lock: 'reboots', lockSlots: '0' }, /^--lock-slots: "0" is not a whole number from 1 to 128$/],
    [{ flake: `${FLAKE}#n1` }, /^--flake: name only the flake, without "#"/],
  ];
  for (const [flags, message] of wrong) {
    t.throws(() => rolloutRequest([], { flake: FLAKE, ...flags }, BASE), { name: 'UsageError', message });
  }
  t.throws(() => rolloutRequest([], {}, BASE), { message: /^name the flake .*--flake REF$/ });
});

t.test('a directory of this machine is no flake for other hosts', async (t) => {
  const cwd = scratchDirectory(t);
  mkdirSync(join(cwd, 'infra'));
  writeFileSync(join(cwd, 'infra', 'flake.nix'), '{ }\n');
  const directory = join(cwd, 'infra');
  for (const flake of ['./infra', directory, '~/infra', 'path:./infra']) {
    t.throws(() => rolloutRequest([], { flake }, { cwd, home: cwd }), {
      message: `--flake: ${flake} is a directory on this machine, and each host has to fetch the flake itself`,
      hint: new RegExp(`--flake path:${directory}$`),
    });
  }
  mkdirSync(join(directory, '.git'));
  t.throws(() => rolloutRequest([], { flake: directory }, { cwd, home: cwd }), {
    message: /is a directory on this machine/,
    hint: new RegExp(
      `--flake path:${directory}, or --flake git\\+file://${directory} if the repository belongs to root$`,
    ),
  });
  t.throws(() => rolloutRequest([], { flake: './nothing' }, { cwd, home: cwd }), { message: /there is no directory/ });
  for (const flake of ['path:/etc/nixos', 'git+file:///etc/nixos', 'infra', 'git+ssh://git@example.org/infra']) {
    t.match(rolloutRequest([], { flake }, BASE), { flake }, 'taken as it is, also if this machine does not have it');
  }
});
