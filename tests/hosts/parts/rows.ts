/** The VMs of the table. Together they have every part. */
import type { Row } from './table.ts';

/** By the name of their test file. */
export const ROWS = {
  generated: {
    parts: [
      'volume',
      'excluded volume',
      'secret',
      'two networks',
      'forwarded port',
      'replica',
      'start order',
      'reservation',
      'notes',
    ],
    memory: '160M',
    refusals: {},
  },
  module: {
    parts: ['own disk', 'volume', 'share', 'secret', 'protection'],
    memory: '160M',
    refusals: { 'live migration': /folder|user network/, prune: /protected/, rename: /protected/ },
  },
  image: {
    parts: ['boot disk', 'UEFI variables', 'seed', 'TPM', 'CD-ROM', 'secret', 'two networks', 'replica'],
    memory: '256M',
    refusals: {},
  },
  member: {
    parts: ['set', 'own disk', 'secret', 'two networks', 'replica'],
    memory: '160M',
    refusals: {
      'live migration': /the image own.img/,
      rename: /the set app names its VMs/,
      revert: /only single VMs/,
      'update at the next start': /is for single VMs/,
    },
  },
} as const satisfies Record<string, Row>;
