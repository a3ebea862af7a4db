/** The ORMs that make their own pool: Knex, Sequelize and TypeORM. The types are structural, so that the package depends on none. */
import { outside } from '../core/context';
import { UsageError } from '../errors';
import { refuseHookIfJoined } from '../core/hooks';
import { attachSource } from '../drivers/lending';
import type { Dialect } from '../rules/sql';

/** pg's `Client`, or mysql2's connection. */
interface Raw {
  end(callback: () => void): unknown;
  /** Only if it is from the driver's pool. */
  release: (destroy?: unknown) => void;
}

/** Refuses a release of the ORM that lacks one of the methods that its adapter replaces or calls. */
export function checkMethods(orm: string, owner: unknown, ...names: string[]): void {
  const missing = names.find(name => typeof (Object(owner) as Record<string, unknown>)[name] !== 'function');
  if (missing) throw new UsageError(`attach(): this release of ${orm} has no ${missing}(). Use a release that Assent's manual names`);
}

function findDialect(orm: string, driver: string, known: Record<string, Dialect | undefined>): Dialect {
  const dialect = known[driver];
  if (dialect) return dialect;
  throw new UsageError(`attach(): ${orm} is set up for "${driver}". Use one of: ${Object.keys(known).join(', ')}`);
}

interface KnexPool {
  acquire: () => { promise: Promise<Raw> };
  release: (connection: Raw) => boolean;
}

interface KnexClient {
  driverName: string;
  transacting?: boolean;
  /** Missing before `initialize()` and after `destroy()`. */
  pool?: KnexPool;
  acquireConnection: () => Promise<Raw>;
  releaseConnection: (connection: Raw) => Promise<void>;
}

type Lending = ReturnType<typeof attachSource<Raw>>;

const knexPools = new WeakMap<KnexPool, { resource: string; lending: Lending }>();

/** A clone from `withUserParams()` has a copy of the client, and shares only the pool. So an earlier one takes part through that. */
function attachKnexPool(resource: string, pool: KnexPool, lending: Lending): void {
  checkMethods('Knex', pool, 'acquire', 'release');
  const acquire = pool.acquire.bind(pool), release = pool.release.bind(pool);
  pool.acquire = () => ({ promise: lending.borrow(() => acquire().promise) });
  pool.release = connection => lending.giveBack(connection, () => release(connection)) ?? true;
  knexPools.set(pool, { resource, lending });
}

export function attachKnex(resource: string, target: object): boolean {
  const { client, queryBuilder } = target as { client?: KnexClient; queryBuilder?: unknown };
  if (typeof target !== 'function' || !client || !queryBuilder) return false;
  if (client.transacting) throw new UsageError('attach() needs the Knex instance, not one of its transactions');
  const dialect = findDialect('Knex', client.driverName, { pg: 'postgresql', mysql2: 'mysql' });
  checkMethods('Knex', client, 'acquireConnection', 'releaseConnection');
  const { pool } = client, known = pool && knexPools.get(pool);
  // Knex wraps a driver's pool in a plain object, which each clone copies.
  if (pool?.constructor === Object) throw new UsageError("attach(): Knex uses a driver's pool as connectionPool. Pass that pool to attach() instead");
  if (known && known.resource !== resource) {
    throw new UsageError(`attach(): Knex's pool is attached as ${known.resource} already, and cannot be ${resource} too`);
  }
  const acquire = client.acquireConnection.bind(client), give = client.releaseConnection.bind(client);
  const take = () => outside(acquire); // It passes the pool, which is attached too.
  const destroy = (raw: Raw) => {
    raw.end(() => {});
    return give(Object.assign(raw, { __knex__disposed: 'closed by Assent' })); // The pool drops a connection with this mark.
  };
  const lending = known?.lending ?? attachSource(resource, { dialect, take, give, destroy });
  if (pool && !known) attachKnexPool(resource, pool, lending);
  client.acquireConnection = () => lending.borrow(take);
  client.releaseConnection = async connection => lending.giveBack(connection, () => give(connection));
  return true;
}

interface Sequelize {
  constructor: { Transaction?: { prototype: SequelizeTransaction } };
  getDialect(): string;
  connectionManager: {
    getConnection: (options?: object) => Promise<Raw>;
    releaseConnection: (connection: Raw) => unknown;
    destroyConnection: (connection: Raw) => Promise<void>;
  };
}

interface SequelizeTransaction {
  afterCommit: (this: SequelizeTransaction, hook: unknown) => unknown;
  sequelize: object;
}

const sequelizes = new WeakSet<object>(), sequelizePrototypes = new WeakSet<object>();

/** All instances share the class of their transactions. */
function screenSequelizeHooks(sequelize: Sequelize): void {
  checkMethods('Sequelize', sequelize.constructor.Transaction?.prototype, 'afterCommit');
  const { prototype } = sequelize.constructor.Transaction!, { afterCommit } = prototype;
  sequelizes.add(sequelize);
  if (sequelizePrototypes.has(prototype)) return;
  sequelizePrototypes.add(prototype);
  prototype.afterCommit = function (hook) {
    if (sequelizes.has(this.sequelize)) refuseHookIfJoined("Sequelize's afterCommit()");
    return afterCommit.call(this, hook);
  };
}

export function attachSequelize(resource: string, target: object): boolean {
  if (!('getQueryInterface' in target)) return false;
  checkMethods('Sequelize', target, 'getDialect');
  const sequelize = target as unknown as Sequelize, manager = sequelize.connectionManager;
  const dialect = findDialect('Sequelize', sequelize.getDialect(), { postgres: 'postgresql', mysql: 'mysql' });
  checkMethods('Sequelize', manager, 'getConnection', 'releaseConnection', 'destroyConnection');
  screenSequelizeHooks(sequelize);
  const take = manager.getConnection.bind(manager), give = manager.releaseConnection.bind(manager);
  const destroy = manager.destroyConnection.bind(manager);
  const pool = attachSource(resource, { dialect, take: () => take({ useMaster: true }), give, destroy: raw => destroy(raw).catch(() => {}) });
  manager.getConnection = options => pool.borrow(() => take(options));
  manager.releaseConnection = connection => pool.giveBack(connection, () => give(connection));
  manager.destroyConnection = async connection => pool.giveBack(connection, () => destroy(connection));
  return true;
}

const TYPEORM_METHODS = ['obtainMasterConnection', 'obtainSlaveConnection'] as const;

interface DataSource {
  options: { type: string };
  subscribers: { afterTransactionCommit?: unknown }[];
  createQueryRunner: (...args: unknown[]) => { startTransaction: (...args: unknown[]) => Promise<void> };
  /** On PostgreSQL a connection comes with the function that releases it. */
  driver: Record<(typeof TYPEORM_METHODS)[number], () => Promise<Raw | [Raw, Raw['release']]>>;
}

/** A subscriber hears of every commit, so the refusal comes when a transaction starts. */
function screenTypeormHooks(source: DataSource): void {
  const create = source.createQueryRunner.bind(source);
  source.createQueryRunner = (...args) => {
    const runner = create(...args), start = runner.startTransaction.bind(runner);
    runner.startTransaction = async (...options) => {
      if (source.subscribers.some(each => each.afterTransactionCommit)) refuseHookIfJoined("TypeORM's afterTransactionCommit()");
      return start(...options);
    };
    return runner;
  };
}

/** A data source has its pools only from `initialize()` to `destroy()`, so this changes its driver. */
export function attachTypeorm(resource: string, target: object): boolean {
  if (!('createQueryRunner' in target && 'driver' in target)) return false;
  const { options, driver } = target as unknown as DataSource;
  const dialect = findDialect('TypeORM', options.type, { postgres: 'postgresql', mysql: 'mysql', mariadb: 'mysql' });
  checkMethods('TypeORM', driver, ...TYPEORM_METHODS);
  screenTypeormHooks(target as unknown as DataSource);
  const isPg = dialect === 'postgresql';
  const takes = TYPEORM_METHODS.map(name => {
    const obtain = driver[name].bind(driver);
    return () => obtain().then(taken => (Array.isArray(taken) ? taken[0] : taken));
  });
  // A closed connection of mysql2 leaves its pool by itself.
  const pool = attachSource(resource, { dialect, take: takes[0], give: raw => raw.release(), destroy: raw => isPg && raw.release(true) });
  TYPEORM_METHODS.forEach((name, i) => {
    driver[name] = () => pool.borrow(takes[i]).then(connection => (isPg ? [connection, connection.release] : connection));
  });
  return true;
}
