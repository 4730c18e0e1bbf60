/** Adapts the system driver, which manages this host's NixOS systems, for the API server. */
import { Readable } from 'node:stream';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import type { HostSystems } from '../api/calls/backend.ts';
import { DriverFailure } from '../base/failure.ts';
import type { SystemDriver } from '../drivers/system/system-driver.ts';

/** Returns the API's view of this host's NixOS systems. `name` is the host's name, for error messages. */
export function hostSystems(driver: SystemDriver, name: string): HostSystems {
  const { inspection } = driver;
  // Runs a query of the driver, and turns its failures into API errors. Refuses if n3xd cannot change the system.
  const runQuery = async <T>(question: () => Promise<T>): Promise<T> => {
    if (!driver.canChange) {
      throw new N3xError(ERROR_CODES.refused, `host ${name} does not run NixOS, or n3xd cannot change its system`);
    }
    try {
      return await question();
    } catch (cause) {
      if (!(cause instanceof DriverFailure)) throw cause;
      const { reason, message } = cause;
      const code = reason === 'NotBuilt' ? ERROR_CODES.notFound : ERROR_CODES.driver;
      throw new N3xError(code, `${name}: ${message}`, { details: { host: name, reason }, cause });
    }
  };
  return {
    log: ({ createdIndex, createdAtMs, built, ...options }) =>
      Readable.from(driver.readLog({ createdIndex, createdAtMs, built }, options)),
    generations: () => runQuery(() => inspection.generations()),
    compare: (what, nix) => runQuery(() => inspection.compare(what, nix)),
    facts: (flake, nix) => runQuery(() => inspection.facts(flake, nix)),
  };
}
