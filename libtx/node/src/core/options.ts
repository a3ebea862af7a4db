/** The client's options, and their conversion to the values of `tx_client_options`. */
import { basename } from 'node:path';
import { checkMs, checkOptions, checkSwitch, checkText } from './values';

const textOption = (name: string, value?: string) => checkText(name, value ?? '');
const timeoutOption = (name: string, value?: number) => checkMs(name, value, 1) ?? 0;
const flagOption = (name: string, value?: boolean) => Number(checkSwitch(name, value) ?? false);
const switchOption = (name: string, value?: boolean) => (checkSwitch(name, value) === undefined ? 0 : value ? 1 : -1);

// make generate: typescript, from libtx/client/options.toml
export interface ClientOptions {
  /** The coordinators, as "tcp://host:port,…". Default: `$ASSENT_COORDINATORS`, else tcp://127.0.0.1:7401. */
  coordinators?: string;
  /** The name that txadmin shows: one line of UTF-8, at most 63 bytes. Default: the script's name. */
  applicationName?: string;
  /** The file with this program's key, from txadmin keygen. Default: `$ASSENT_IDENTITY`. */
  identity?: string;
  /** The file with the public keys of the trusted coordinators. Default: `$ASSENT_KEYS`, else
   * /etc/assent/keys. */
  keys?: string;
  /** After a connect timeout without an answer, calls that need a coordinator "wait", or "fail" at once.
   * Default: `$ASSENT_OUTAGE`, else wait. */
  outage?: string;
  /** With an authority: "require" its certificates, or "prefer" them. Default: `$ASSENT_TLS`, else require. */
  tls?: string;
  /** The PEM file with the authorities that must vouch for the servers. Default: `$ASSENT_TLS_CA`. */
  tlsCa?: string;
  /** The PEM file with this program's certificate from such an authority. Default: `$ASSENT_TLS_CERT`. */
  tlsCert?: string;
  /** The PEM file with the private key of that certificate. Default: `$ASSENT_TLS_KEY`. */
  tlsKey?: string;
  /** The wait for a coordinator, before `UnreachableError`. Default: 5000. */
  connectTimeoutMs?: number;
  /** How long a silent program keeps its session. The coordinators' silence_timeout may roll back its
   * transactions sooner. Default: 30000. */
  sessionTimeoutMs?: number;
  /** The age at which an undecided transaction is rolled back. Default: 60000. */
  transactionTimeoutMs?: number;
  /** The wait for a commit's outcome, before `InDoubtError`. Default: 30000. */
  commitTimeoutMs?: number;
  /** No key and no encryption, for coordinators on this machine only. Default: `$ASSENT_INSECURE`. */
  insecure?: boolean;
  /** With `wait: false`, a commit returns one round trip earlier; the C guide has the risks. Default:
   * `$ASSENT_PARALLEL_COMMIT`, else off. */
  parallelCommit?: boolean;
  /** Declares that plain SELECTs write nothing in MariaDB or MySQL, not even through a view. Default:
   * `$ASSENT_READ_ONLY_SELECTS`, else off. */
  readOnlySelects?: boolean;
}

const CONVERTERS = {
  coordinators: textOption,
  applicationName: textOption,
  identity: textOption,
  keys: textOption,
  outage: textOption,
  tls: textOption,
  tlsCa: textOption,
  tlsCert: textOption,
  tlsKey: textOption,
  connectTimeoutMs: timeoutOption,
  sessionTimeoutMs: timeoutOption,
  transactionTimeoutMs: timeoutOption,
  commitTimeoutMs: timeoutOption,
  insecure: flagOption,
  parallelCommit: switchOption,
  readOnlySelects: switchOption,
};

/** libtx's default. */
export const TRANSACTION_TIMEOUT_MS = 60000;
// end

/** Returns the argument of `addon.newClient()`. */
export function checkClientOptions(options: ClientOptions): Record<string, string | number> {
  checkOptions(options, Object.keys(CONVERTERS));
  // Default to the script's name, because libtx would call every program "node".
  const script = basename(process.argv[1] ?? '').replace(/[^\w.-]/g, '_').slice(0, 63);
  const read = (name: string) => (name === 'applicationName' ? (options[name] ?? script) : options[name as keyof ClientOptions]);
  return Object.fromEntries(Object.entries(CONVERTERS).map(([name, convert]) => [name, convert(name, read(name) as never)]));
}
