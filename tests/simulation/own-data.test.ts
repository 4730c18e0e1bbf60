/** Guests keep the data in their own images and shares. */
import t from 'tap';
import { holds } from './holds.ts';

t.test('through transfers, moves and failovers', async (t) => {
  const profiles = ['default', 'leases', 'crashing', 'blackouts', ...new Array<string>(8).fill('calm')];
  const least = {
    startsWithFiles: 10,
    startsWithMovedPlaces: 5,
    startsAfterAdoption: 5,
    startsAfterRelease: 3,
    placesFromReplicas: 1,
    placesRenamed: 2,
    placesDiscarded: 1,
    failedTransfers: 3,
    adoptionsInPlace: 5,
    placesRefused: 1,
    placesVacated: 5,
    sharedFolders: 1,
    snapshotsUsedUp: 1,
  };
  holds(t, 'own-data', profiles, least, 30_000);
});
