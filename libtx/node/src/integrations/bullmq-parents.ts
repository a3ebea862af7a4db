/** Finds the jobs that BullMQ's scripts would refuse because of a parent. The scripts themselves run only after the databases have committed. */
import { UsageError } from '../errors';
import type { Call } from './bullmq-scripts';

/** The codes with which the scripts refuse a job. */
const MISSING_PARENT = -5, OTHER_PARENT = -7;

/** The queue's own connection. */
export interface Reader {
  exists(key: string): Promise<number>;
  hget(key: string, field: string): Promise<string | null>;
}

export interface Fault {
  readonly code: number;
  readonly text: string;
}

interface Job {
  readonly key: string;
  readonly parentKey?: string;
  readonly deduplicationKey?: string;
  fault?: Promise<Fault | undefined>;
}

/** Decodes the MessagePack that BullMQ writes for a job. A number becomes `undefined`, and a map a list. */
function unpack(bytes: Buffer): unknown {
  let at = 0;
  const take = (size: number) => bytes.subarray(at, (at += size));
  const readLength = (size: number) => take(size).readUIntBE(0, size);
  const readList = (length: number) => Array.from({ length }, read);
  function read(): unknown {
    const type = readLength(1);
    if (type < 0x80 || type >= 0xe0 || (type >= 0xc0 && type <= 0xc3)) return undefined;
    if (type < 0x90) return readList(2 * (type - 0x80));
    if (type < 0xa0) return readList(type - 0x90);
    if (type < 0xc0) return take(type - 0xa0).toString();
    if (type >= 0xca && type <= 0xd3) return void take(1 << (type & 3));
    if (type >= 0xd9 && type <= 0xdb) return take(readLength(1 << (type - 0xd9))).toString();
    if (type === 0xde) return readList(2 * readLength(2));
    throw new UsageError("cannot read a job's arguments. Give it a text as its name, and install a tested release of BullMQ");
  }
  return read();
}

function readJob({ script, values }: Call): Job {
  const [prefix, id, , , parentKey, , , , deduplicationKey] = unpack(values[script.keyCount] as Buffer) as (string | undefined)[];
  return { key: `${prefix}${id}`, parentKey, deduplicationKey };
}

/** The jobs of one `add()`, `addBulk()` or flow. */
export class Batch {
  /** The commands with which the vote repeats the look-ups, by their keys. They must come before the scripts. */
  readonly checks = new Map<string, 'EXISTS' | 'RESERVE'>();
  /** Its jobs, by their own keys and by their keys for deduplication. */
  readonly jobs = new Map<string, Job>();
  readonly #reader: Reader;
  readonly #earlier: ReadonlyMap<string, Job>;

  /** `earlier` has the `jobs` of the batches that the transaction has sent to this resource. */
  constructor(reader: Reader, earlier: ReadonlyMap<string, Job>) {
    this.#reader = reader;
    this.#earlier = earlier;
  }

  /** Returns an entry for each job. */
  findFaults(calls: readonly Call[]): Promise<(Fault | undefined)[]> {
    return Promise.all(calls.filter(({ script }) => script.name.startsWith('add')).map(readJob).map(async job => {
      const { key, parentKey, deduplicationKey } = job;
      if (parentKey) job.fault = this.#findFault(key, parentKey);
      if (parentKey || !this.#find(key)) this.jobs.set(key, job);
      if (deduplicationKey && !this.#find(deduplicationKey)) this.jobs.set(deduplicationKey, job);
      return job.fault;
    }));
  }

  #find(key: string): Job | undefined {
    return this.jobs.get(key) ?? this.#earlier.get(key);
  }

  async #findFault(key: string, parentKey: string): Promise<Fault | undefined> {
    const parent = this.#find(parentKey), twin = this.#find(key);
    if (!parent || !(await this.#willExist(parent))) {
      const why = parent?.deduplicationKey ? 'would be dropped by its deduplication. Give it a jobId instead' : 'does not exist. Add it first';
      if (!(await this.#reader.exists(parentKey))) return { code: MISSING_PARENT, text: `the parent ${parentKey} ${why}` };
      this.checks.set(parentKey, 'EXISTS');
    }
    const otherKey = twin?.parentKey ?? await this.#reader.hget(key, 'parentKey');
    if (!otherKey || otherKey === parentKey || !(twin?.parentKey || await this.#reader.exists(otherKey))) return undefined;
    return { code: OTHER_PARENT, text: `${key} is a child of ${otherKey} already. Choose another jobId` };
  }

  async #willExist(job: Job): Promise<boolean> {
    const { key, deduplicationKey, fault } = job;
    if (!deduplicationKey) return !(await fault);
    if (this.#find(deduplicationKey) !== job || await this.#reader.exists(deduplicationKey)) return false;
    // Reserve it only ahead of the job's own script, which creates it.
    if (this.jobs.has(key)) this.checks.set(deduplicationKey, 'RESERVE');
    return true;
  }
}
