/**
 * Defines what the blocks of simulated flakes and modules give their guests: a MAC, a static address, and places outside
 * their directories. A source names its block, and so does its runner's path.
 */
import type { Evaluated } from '@n3x/core/model/vm/revision';
import type { DataPlace } from '@n3x/core/model/volume/data-place';
import { SHARED_STORAGE } from './guest-places.ts';

/** What one block declares. */
export interface Block {
  readonly mac?: string;
  readonly address?: string;
  /** Images and shares that the guest writes to. */
  readonly places?: readonly DataPlace[];
}

const FILMS: DataPlace = { type: 'share', path: `${SHARED_STORAGE}/films`, mountPoint: '/films' };

/** The blocks. The last three have made mistakes: two have one address, and two have one image. */
export const BLOCKS: readonly Block[] = [
  { mac: '02:00:00:00:00:01', address: '10.9.0.1' },
  { places: [FILMS] },
  { places: [FILMS, { type: 'share', path: '/srv/photos', mountPoint: '/photos' }] },
  { places: [{ type: 'share', path: '/srv/photos', mountPoint: '/photos' }] },
  { mac: '02:00:00:00:00:04', address: '10.9.0.4' },
  { mac: '02:00:00:00:00:05', address: '10.9.0.4', places: [{ type: 'image', path: '/srv/db.img' }] },
  { places: [{ type: 'image', path: '/srv/db.img' }] },
];

/** The number of the first block that has something in common with another block, other than a folder. */
export const FIRST_MISTAKEN_BLOCK = 4;

/** The text with which a source names a block. */
export function blockText(number: number): string {
  return `block${number}`;
}

/** The block in the text of a source or a runner. */
export function blockIn(text: string): Block | undefined {
  return BLOCKS[Number(/block(\d)/.exec(text)?.[1])];
}

/** What the guest of the source `needyNUMBER` needs of its host: a bridge for its tap, and a credential. */
export function needsOfGuest(number: number) {
  const mac = `02:00:00:00:01:${number.toString(16).padStart(2, '0')}`;
  const credentials = [{ name: 'key', path: `/run/secrets/${number}` }];
  return {
    taps: [{ name: `vm-${number}`, mac }],
    macs: [mac],
    guest: { addresses: [`10.8.0.${number + 10}`], credentials },
  };
}

/** Adds to an evaluation what the block of a runner declares. */
export function withBlock(evaluated: Evaluated, runner: string): Evaluated {
  const needy = /needy(\d+)/.exec(runner)?.[1];
  if (needy !== undefined) return { ...evaluated, ...needsOfGuest(Number(needy)) };
  const block = blockIn(runner);
  if (block === undefined) return evaluated;
  const { mac, address, places = [] } = block;
  return {
    ...evaluated,
    places: [...places],
    ...(mac && { macs: [mac] }),
    ...(address && { guest: { addresses: [address] } }),
  };
}
