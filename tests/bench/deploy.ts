/** What `manageMicrovms` adds to a deploy that changes none of 20 guests. */
import { type Deployed, deploy } from '../hosts/deploys/deploy.ts';
import type { Host } from '../hosts/host.ts';
import { Lab } from '../hosts/lab.ts';
import { bootsOn, giveFlake } from '../hosts/own-data/wiki.ts';
import type { Figure } from './figure.ts';
import { median, round } from './statistics.ts';

const GUESTS = 20;
const ROUNDS = 7;

/** Deploys a configuration, and returns the median time in ms of switching to it again. */
async function switchMs(lab: Lab, host: Host, deployed: Deployed): Promise<number> {
  const { code, stderr } = await deploy(lab, host, deployed);
  if (code !== 0) throw new Error(`the deploy ends with ${code}: ${stderr}`);
  for (const name of Object.keys(deployed.blocks)) await bootsOn(host, name);
  const times: number[] = [];
  for (let n = 0; n < ROUNDS; n++) {
    const start = performance.now();
    await host.must(['/run/current-system/bin/switch-to-configuration', 'switch'], { timeoutMs: 120_000 });
    times.push(performance.now() - start);
  }
  return median(times);
}

/** One container with the double of NixOS. It needs root. */
export async function benchDeploy(): Promise<Figure[]> {
  const lab = await Lab.start({ hosts: 1, nixos: true });
  try {
    const host = lab.host('n1');
    await giveFlake(host);
    const blocks = Object.fromEntries(Array.from({ length: GUESTS }, (_, n) => [`guest-${n}`, { version: 1 }]));
    const without = await switchMs(lab, host, { n3x: 'none', blocks });
    const managed = await switchMs(lab, host, { n3x: 'manageMicrovms', init: true, blocks });
    return [
      { name: 'switch with microvm.nix alone', value: round(without, 0), unit: 'ms' },
      { name: 'switch with manageMicrovms', value: round(managed, 0), unit: 'ms' },
      { name: 'time that n3x adds', value: round(managed - without, 0), unit: 'ms', aim: 'under 1000' },
    ];
  } finally {
    await lab.destroy();
  }
}
