/** The system bus. The real switch-to-configuration does everything over one connection to it, and ends when that breaks. */
import { spawnSync } from 'node:child_process';

/** A user whom logind knows. */
export interface User {
  readonly uid: number;
  readonly name: string;
}

/** The first value of the answer; undefined when the call fails. */
function call(service: string, path: string, face: string, method: string): unknown {
  const { status, stdout } = spawnSync('busctl', ['--json=short', 'call', service, path, face, method], {
    encoding: 'utf8',
  });
  return status === 0 ? (JSON.parse(stdout) as { data: unknown[] }).data[0] : undefined;
}

/** Another one after each start of the bus. */
function busId(): unknown {
  return call('org.freedesktop.DBus', '/org/freedesktop/DBus', 'org.freedesktop.DBus', 'GetId');
}

function fail(message: string): never {
  process.stderr.write(`Error: ${message}\n`);
  process.exit(1);
}

/** Ends the process if there is no bus. Gives a function that ends it if the connection has broken since. */
export function connect(): () => void {
  const id = busId();
  if (id === undefined) fail('Failed to open dbus connection');
  return () => {
    if (busId() !== id) fail('Failed to process dbus messages while waiting for jobs');
  };
}

/** Users who are logged in or linger. Undefined without logind. */
export function users(): User[] | undefined {
  const found = call(
    'org.freedesktop.login1',
    '/org/freedesktop/login1',
    'org.freedesktop.login1.Manager',
    'ListUsers',
  );
  return (found as [number, string][] | undefined)?.map(([uid, name]) => ({ uid, name }));
}
