/** The figures that the manual shows. */
import { amountOf, type Figure } from './figure.ts';
import type { Part } from './sections.ts';

/** The text of a row, its part, and how the name of its figure begins. The first such figure counts. */
const HEADLINES: readonly (readonly [text: string, part: Part, figure: string])[] = [
  ['Memory of an idle n3xd', 'memory', 'resident memory of the idle n3xd'],
  ['A single host without VMs, with all helpers of n3xd', 'quiet', 'one host, 0 VMs'],
  ['The same with 100 sleeping VMs, without the guests themselves', 'quiet', 'one host, 100 VMs'],
  ['Each of three hosts without VMs', 'quiet', 'each of 3 hosts, 0 VMs'],
  ['For comparison: each of three members of etcd', 'quiet', 'each member of etcd'],
  ['`vm start --wait` among 10 VMs, without the boot of the guest', 'filling', 'a start among 10 VMs'],
  ['The same among 300 VMs', 'filling', 'a start among 300 VMs'],
  ['From power-on until the processes of 100 VMs run', 'filling', 'from power-on until 100 VMs run'],
  ["For comparison: the same with microvm.nix's units alone", 'filling', 'from power-on until 100 VMs run, with'],
  ['`vm list` with 10 VMs', 'startup', 'vm list with 10 VMs'],
  ["Completing a VM's name", 'startup', "completion of a VM's name"],
];

type Measured = Readonly<Partial<Record<string, { readonly machine: string; readonly figures: readonly Figure[] }>>>;

/** The manual's page. Undefined unless all its figures exist, and are from one machine. */
export function usersPageOf(results: Measured): string | undefined {
  const [machine, ...others] = new Set(HEADLINES.map(([, part]) => results[part]?.machine));
  const rows = HEADLINES.flatMap(([text, part, start]) => {
    const figure = results[part]?.figures.find(({ name }) => name.startsWith(start));
    return figure === undefined ? [] : `| ${text} | ${amountOf(figure)} |`;
  });
  if (others.length > 0 || rows.length < HEADLINES.length) return undefined;
  return `# Measurements

<!-- Generated from tests/bench/measurements.json and tests/bench/headlines.ts. -->

All hosts share one virtual machine with Debian: ${machine}.

| | |
|---|---|
${rows.join('\n')}

In the repository, \`tests/bench/README.md\` has the methods, and further figures on failovers, backups, replicas, migrations and networks.
`;
}
