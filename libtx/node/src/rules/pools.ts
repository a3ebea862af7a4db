/**
 * Ends the wait of transactions that hold all the connections which they need from each other.
 *
 * Only a new wait can close such a circle. A connection that no transaction holds comes back by itself, and so prevents one.
 */
import { DeadlockError } from '../errors';
import type { Gate } from './gate';

/** One pool, as the transactions use it. Its lists are arrays, because a long-lived `Set` keeps former members until a full collection. */
export class Occupancy {
  /** The most connections that the pool opens. It is infinite if the pool has no limit, or does not report it. */
  limit = Infinity;
  /** One entry for each connection that a transaction holds. */
  readonly holders: Taker[] = [];
  readonly waiters: Taker[] = [];
}

function remove(takers: Taker[], taker: Taker): void {
  const index = takers.indexOf(taker);
  if (index === 0) takers.shift();
  else takers.splice(index, 1);
}

interface Wait {
  readonly pool: Occupancy;
  readonly resource: string;
  readonly fail: (error: Error) => void;
  /** It was in the pool's queue when a victim gave up its connection of that pool. */
  mayYield?: boolean;
}

let takerCount = 0;

/** One transaction. It waits for one pool at a time. */
export class Taker {
  readonly order = ++takerCount;
  /** The pool of each of its connections. */
  readonly held = new Map<object, Occupancy>();
  wait?: Wait;

  constructor(readonly gate: Gate) {}

  /** Notes a request for a connection. `fail` gets the error if this transaction becomes a victim, perhaps at once. */
  noteWait(pool: Occupancy, resource: string, fail: Wait['fail']): void {
    this.wait = { pool, resource, fail };
    pool.waiters.push(this);
    const stuck = this.held.size > 0 && findStuck(this);
    if (stuck) abortYoungest(stuck);
  }

  /**
   * Notes the pool's answer. Returns true if the transaction must return its connection and ask again, so that a victim's
   * connection reaches a waiter that can finish with it. Otherwise each newcomer in the queue would become the next victim.
   */
  endWait(): boolean {
    const { pool, mayYield } = this.wait!;
    this.wait = undefined;
    remove(pool.waiters, this);
    if (!mayYield || this.held.size > 0) return false;
    for (const waiter of pool.waiters) if (waiter.held.size > 0) return true;
    return false;
  }

  noteTaken(connection: object, pool: Occupancy): void {
    this.held.set(connection, pool);
    pool.holders.push(this);
  }

  /** Notes a connection's return. Call it before the pool has the connection back. */
  noteGiven(connection: object): void {
    const pool = this.held.get(connection);
    if (pool) remove(pool.holders, this);
    this.held.delete(connection);
  }
}

/** Returns `start` and all whom it waits for, unless one of them can go on. */
function findStuck(start: Taker): Taker[] | undefined {
  const members = new Set([start]), pools = new Set<Occupancy>();
  for (const { wait, gate } of members) {
    if (!wait || !gate.isUsable || wait.pool.holders.length < wait.pool.limit) return undefined;
    if (!pools.has(wait.pool)) wait.pool.holders.forEach(holder => members.add(holder));
    pools.add(wait.pool);
  }
  return [...members];
}

function abortYoungest(stuck: Taker[]): void {
  const victim = stuck.reduce((youngest, each) => (each.order > youngest.order ? each : youngest));
  const names = [...new Set(stuck.map(({ wait }) => wait!.resource))].sort().join(' and ');
  const error = new DeadlockError(`rolled back, because transactions hold all connections of the pools of ${names}, and wait for ` +
    "each other's. Use the pools in the same order everywhere, or enlarge them");
  for (const pool of victim.held.values()) for (const waiter of pool.waiters) waiter.wait!.mayYield = true;
  victim.gate.abort(error);
  victim.wait!.fail(error);
}
