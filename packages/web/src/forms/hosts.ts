/** The forms that change hosts. */
import { drainRequest } from '@n3x/cli/sdk/requests/drain-request';
import { rolloutRequest } from '@n3x/cli/sdk/requests/rollout-request';
import { call, LOCAL } from '../api/client.ts';
import { some } from '../parts/words.ts';
import { MORE } from './common-fields.ts';
import { commandLine, type Form, linesOf, NO_FILES, step } from './form.ts';

export const drain = (name: string): Form => ({
  title: `Drain ${name}`,
  submit: 'Drain',
  intro:
    'Its VMs move to other hosts, a few at a time. Those that cannot migrate live restart. It gets no new VMs until you undrain it.',
  fields: () => [
    { name: 'parallel', label: 'VMs at a time', short: true, hint: 'Optional.' },
    { name: 'deadline', label: 'Deadline', short: true, hint: 'Optional, like 30m.' },
  ],
  steps: (flags) => [
    step(
      commandLine('host drain', [name], flags),
      'drainHost',
      () => ({ params: { name }, body: drainRequest('drain', flags) }),
      async () => {
        const { verdict, summary } = await call('getHostForecast', {
          params: { name },
          query: { ...LOCAL, event: 'drains' },
        });
        // The verdict `covered` means that every VM would run again. Any other verdict is a warning.
        return { effects: [], [verdict === 'covered' ? 'effects' : 'warnings']: [`Forecast: ${summary}`] };
      },
    ),
  ],
});

/** `rollout plan` and `rollout start`. `flake` comes from the last rollout. */
export const startRollout = (flake: string | undefined): Form => ({
  title: 'Start a rollout',
  submit: 'Start',
  intro: 'A host that fails a check returns to its previous system, and the rollout pauses.',
  fields: ({ goal }) => [
    {
      name: 'goal',
      label: 'The hosts',
      type: 'radio',
      options: [
        ['plan', 'Build, and wait for me'],
        ['switch', 'Build and switch'],
        ['reboot', 'Only reboot'],
      ],
    },
    goal !== 'reboot' && {
      name: 'flake',
      label: 'Flake reference',
      required: true,
      initial: flake,
      hint: 'Like github:me/infra. Each host takes the configuration with its name, or that of its class.',
    },
    { name: 'hosts', label: 'Only these hosts', hint: 'Like n1 n2. Empty: all hosts.' },
    { name: 'maxUnavailable', label: 'Hosts at a time', group: MORE, hint: 'A number, or a share like 25%.' },
    { name: 'canary', label: 'Canaries', group: MORE, hint: 'The number of hosts that go first.' },
    { name: 'soak', label: 'Soak time', group: MORE, hint: 'Like 2m.' },
    { name: 'health', label: 'Health checks', type: 'lines', group: MORE, hint: 'One per line, like unit:nginx.' },
    { name: 'name', label: 'Name', group: MORE },
  ],
  steps: ({ goal, hosts, health, ...texts }) => {
    const names = hosts?.match(/[^\s,]+/g) ?? [];
    const plan = goal === 'plan';
    const flags = {
      ...(goal === 'reboot' ? { rebootOnly: true as const } : { flake: 'FLAKE' }),
      ...texts,
      ...(health && { health: linesOf(health) }),
    };
    return [
      step(
        commandLine(plan ? 'rollout plan' : 'rollout start', names, flags),
        'createRollout',
        () => ({ body: { ...rolloutRequest(names, flags, NO_FILES), plan } }),
        ({ rollout }) => ({
          effects: [
            `Hosts: ${some(rollout.hosts.map(({ host }) => host))}`,
            plan
              ? 'Nothing switches until you start the plan on its page.'
              : 'The hosts begin without further confirmation.',
          ],
        }),
      ),
    ];
  },
});
