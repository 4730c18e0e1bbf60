/** The limits of readers. tests/e2e/single-files has the real libguestfs. */
import { once } from 'node:events';
import { setImmediate } from 'node:timers/promises';
import t from 'tap';
import type { Source } from './reader.ts';
import { FileReaders } from './readers.ts';

t.test('requests share a reader, two readers are the limit, and a stop ends them', async (t) => {
  const readers = new FileReaders({
    name: 'n1',
    dataDir: '',
    images: { part: async () => undefined, partOrView: async () => undefined },
    journal: { log: () => undefined },
    hasKvm: () => false,
  });
  const opened: string[] = [];
  const list = (key: string, signal = new AbortController().signal) => {
    const disks: Source['disks'] = async (ended) => {
      opened.push(key);
      await once(ended, 'abort');
      return { disks: [], folders: [], unsaved: [] };
    };
    return readers.list({ key, what: key, disks }, { path: '/', offset: 0, limit: 1 }, signal);
  };
  const ends = Promise.all(['a', 'a', 'b'].map((key) => list(key).catch(String)));
  await t.rejects(list('c'), { code: 'N3X_OVERLOADED' });
  await t.rejects(list('a', AbortSignal.abort()), { code: 'N3X_TIMEOUT' }, 'a client that has left is no bug');
  await setImmediate();
  await readers.stop();
  t.same(opened, ['a', 'b']);
  for (const end of await ends) t.match(end, /its n3xd is stopping$/);
});
