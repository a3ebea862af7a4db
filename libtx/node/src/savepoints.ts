/** Follows a connection's savepoints, because a return to one cannot undo the remote work since then. */
import type { Control } from './sql';

/** The latest savepoint, with the number of remote calls before it. */
export interface Savepoint {
  readonly name: string;
  readonly remoteCalls: number;
  readonly outer?: Savepoint;
}

/** Returns the latest savepoint after these statements. An unknown savepoint counts as older than all remote calls. */
export function followSavepoints(latest: Savepoint | undefined, controls: Control[], remoteCalls: number) {
  let undoesRemoteCall = false;
  for (const control of controls) {
    if (!('savepoint' in control)) continue;
    if (control.kind === 'save') {
      latest = { name: control.savepoint, remoteCalls, outer: latest };
      continue;
    }
    let named = latest;
    while (named && named.name !== control.savepoint) named = named.outer;
    if (named) latest = control.kind === 'undo' ? named : named.outer;
    undoesRemoteCall ||= control.kind === 'undo' && (named?.remoteCalls ?? 0) < remoteCalls;
  }
  return { latest, undoesRemoteCall };
}
