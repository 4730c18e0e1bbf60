/** What `COMMIT/used.tgz` holds, for the script that makes it and the tests that open it. */
import { execFileSync } from 'node:child_process';
import { hash } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Point } from '@n3x/core/api/usage-history-routes';
import type { Host } from '../e2e/cluster.ts';
import type { Release } from '../e2e/released.ts';

/** The values of the secrets, by the words that name them to n3xctl. */
export const SECRETS: Readonly<Record<string, Buffer>> = {
  pw: Buffer.from('the second version\n'),
  'token --project shop': Buffer.from(Array.from({ length: 256 }, (_, byte) => byte)),
};

/** SHA-256 of images, by the names of their volumes. */
export type Digests = Readonly<Record<string, string>>;

/** The volumes of the VM `db` after a boot, and their backup. */
export interface Boot {
  readonly backup: string;
  readonly images: Digests;
  /** The volumes whose data the backup lacks. Earlier releases than 5c191af5 could not exclude any. */
  readonly excluded?: readonly string[];
}

/** The content of `written.json`. */
export interface Written {
  readonly clusterId: string;
  /** After each boot of the VM `db`, it got the snapshot `boot-N` and a backup. The export is from the last one. */
  readonly boots: readonly Boot[];
}

/** The content of `usage.json`, from bbaf659e on: the measured steps that the release showed at `atMs`. */
export interface ShownUsage {
  readonly atMs: number;
  /** The uid of the VM. */
  readonly uid: string;
  readonly host: readonly Point[];
  readonly pool: readonly Point[];
  readonly vm: readonly Point[];
  /** In half hours. The other steps are minutes. */
  readonly vmWeek: readonly Point[];
}

/** Unpacks the archive into a directory. */
export async function unpackUsedHost(release: Release, directory: string): Promise<Written> {
  execFileSync('tar', ['-xzf', join(import.meta.dirname, release, 'used.tgz'), '-C', directory]);
  return JSON.parse(await readFile(join(directory, 'written.json'), 'utf8')) as Written;
}

/** The digests of the volumes that a VM has now. */
export async function digestsOf(host: Host, vm: string): Promise<Digests> {
  const items = await host.items<{ uid: string; name: string; vm?: string }>(['volume', 'list']);
  const digests: Record<string, string> = {};
  for (const { uid, name } of items.filter((volume) => volume.vm === vm)) {
    digests[name] = hash('sha256', await readFile(join(host.stateDirectory, '.volumes', uid, 'volume.img')));
  }
  return digests;
}

/** The files in the folder `tofu`, from e5356626 on. */
export const TOFU_FILES = ['main.tf', 'terraform.tfvars', 'terraform.tfstate'];

/** The options of a running VM's QEMU that make up what its guest sees. */
export async function hardwareOf(host: Host, vm: string): Promise<string[]> {
  const { pid } = (await host.vm(vm)).status;
  const words = (await readFile(`/proc/${pid}/cmdline`, 'utf8')).split('\0');
  return words.flatMap((word, at) =>
    /^-(M|machine|device|global|m|smp|smbios|uuid|rtc)$/.test(word) ? `${word} ${words[at + 1]}` : [],
  );
}
