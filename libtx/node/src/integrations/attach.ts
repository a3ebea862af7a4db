import { strictResources } from '../core/context';
import { share } from '../core/copies';
import { attachQueue } from './bullmq';
import { UsageError } from '../errors';
import { attachKnex, attachSequelize, attachTypeorm } from './orms';
import { attachPoolWithoutPrisma, attachPrisma } from './prisma';
import { attachDrizzleReplicas } from './replicas';
import { checkOptions, checkSwitch, checkText } from '../core/values';

export interface AttachOptions {
  /** Refuses work that is neither in a transaction nor in `outside()`. It holds for everything that is attached as this resource. */
  strict?: boolean;
}

/** Changes `target` in place, or returns `false` if it is of another kind. */
type Adapter = (resource: string, target: object) => boolean;

const ADAPTERS: Adapter[] = [
  attachPoolWithoutPrisma,
  (resource, target) => attachDrizzleReplicas(resource, target, attachPoolWithoutPrisma),
  attachKnex,
  attachSequelize,
  attachTypeorm,
  attachPrisma,
  attachQueue,
];

const resources = share('attached', () => new WeakMap<object, string>());

/**
 * Makes `target` take part as `resource` in whichever transaction is current, and returns it. Outside of a transaction it
 * works as before.
 */
export function attach<T extends object>(resource: string, target: T, options: AttachOptions = {}): T {
  checkText('the resource', resource);
  checkOptions(options, ['strict']);
  const isStrict = checkSwitch('strict', options.strict), known = resources.get(target);
  if (known === undefined) {
    if (Object(target) !== target || !ADAPTERS.some(adapter => adapter(resource, target))) {
      throw new UsageError('attach() needs a pool of pg or mysql2, or an ORM or queue that the manual names');
    }
    resources.set(target, resource);
  } else if (known !== resource) {
    throw new UsageError(`attach(): this is attached as ${known} already, and cannot be ${resource} too`);
  }
  if (isStrict) strictResources.add(resource);
  return target;
}
