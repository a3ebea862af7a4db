import { type BackendCall, TX_EPROTO } from './backend';
import { isFinal, readMessage } from '../rules/causes';
import { type AssentError, RolledBackError, UsageError } from '../errors';
import type { Transaction } from './transaction';
import { checkText } from './values';

/** One request to a service. */
export class Call {
  /** Send it with the request. It admits one join. */
  readonly context: string;
  readonly #transaction: Transaction;
  readonly #service: string;
  readonly #backend: BackendCall;
  #loss?: RolledBackError;
  /** @internal awaited: a hook has sent the request. silent: that has failed before any vote, and may have arrived. */
  state: 'open' | 'awaited' | 'answered' | 'silent' = 'open';

  /** @internal */
  constructor(transaction: Transaction, service: string, backend: BackendCall) {
    this.context = backend.context;
    this.#transaction = transaction;
    this.#service = service;
    this.#backend = backend;
  }

  /** Takes the vote from the response. It throws if the vote is missing or a refusal; the transaction then cannot commit. */
  accept(vote: string | null | undefined): void {
    const { gate, isFreed } = this.#transaction;
    if (gate.temporaryError === this.#loss) gate.temporaryError = undefined;
    this.state = 'answered';
    try {
      // Pass the vote on even just before a rollback, so that the service's rows are freed at once.
      if (!isFreed) this.#backend.accept(checkText('the vote', vote ?? ''));
    } catch (error) {
      if ((error as AssentError).code === TX_EPROTO || isFinal(error)) {
        gate.finalVeto ??= new RolledBackError(`rolled back: ${readMessage(error)}`, { cause: error });
      }
      if (!(error instanceof UsageError)) gate.noteFailedCall(error, false);
      if (gate.isOpen) throw error;
    }
    if (!gate.isOpen) gate.checkOpen('call.accept()');
  }

  /** Reports that the request or its response was lost. The transaction then fails with `why`, and `retry()` runs it again. */
  noteLost(why: string): void {
    checkText('the reason', why);
    if (this.#transaction.isFreed) return;
    this.#backend.noteLost(why);
    // Record the loss for retry(), because the program will probably throw its HTTP client's error, which does not look retryable.
    this.#loss ??= this.#makeLoss(why);
    this.#transaction.gate.temporaryError ??= this.#loss;
  }

  /** @internal Reports that the program has not got the whole response. Pass `false` only if the request has certainly not left. */
  fail(why: string, wasSent: boolean): void {
    if (this.#transaction.isFreed) return;
    if (this.state === 'awaited') this.state = wasSent ? 'silent' : 'answered';
    this.#backend.fail(why, wasSent);
    this.#transaction.gate.noteFailedCall(this.#makeLoss(why), true);
  }

  #makeLoss(why: string): RolledBackError {
    return Object.assign(new RolledBackError(`${this.#service}: ${why}`), { retryable: true });
  }
}
