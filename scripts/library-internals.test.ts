import t from 'tap';
import { checkLibraryInternals } from './library-internals.ts';

t.test('the installed libraries are the reviewed ones, and a changed file is named', async (t) => {
  t.doesNotThrow(() => checkLibraryInternals());
  t.throws(
    () => checkLibraryInternals({ '@libp2p/tcp': { 'socket-to-conn.js': '000000000000' } }),
    /^socket-to-conn\.js of @libp2p\/tcp has changed: .* put [0-9a-f]{12} into/,
  );
});
