import t from 'tap';
import { isOnRemoteMount } from './mounts.ts';

t.test('the innermost and latest mount says whether a path is on a network file system', async (t) => {
  const mounts = [
    { point: '/', type: 'ext4' },
    { point: '/mnt/nas', type: 'autofs' },
    { point: '/mnt/nas', type: 'nfs4' },
    { point: '/mnt/nas/cache', type: 'tmpfs' },
  ];
  const paths = ['/mnt/nas/wiki', '/mnt/nas/cache/wiki', '/mnt/nasty', '/persist'];
  t.same(
    paths.filter((path) => isOnRemoteMount(path, mounts)),
    ['/mnt/nas/wiki'],
  );
});
