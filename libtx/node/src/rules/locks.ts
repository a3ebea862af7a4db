/**
 * Keeps a client's lock until the end of the transaction in which it was taken. Otherwise its next owner would read the
 * data before the commit. Meanwhile the transaction's own work takes turns with it.
 */

interface Waiter {
  readonly isShared: boolean;
  /** Gets `false` if the transaction has ended first. */
  readonly onTurn: (hasTurn: boolean) => void;
}

/** One name in one transaction. `Held` is the coordinators' lock. */
export class KeptLock<Held> {
  #held?: Held;
  #isHeldShared = false;
  #holderCount = 0;
  #isTurnShared = false;
  #isOver = false;
  /** First come, first served. */
  readonly #waiters = new Set<Waiter>();

  get held(): Held | undefined {
    return this.#held;
  }

  /** Whether the lock is held in a mode that serves this request. */
  covers(isShared: boolean): boolean {
    return !!this.#held && (isShared || !this.#isHeldShared);
  }

  /** Returns the lock that the holder of an exclusive turn must release, because its own request would wait for it. */
  giveUp(): Held | undefined {
    const held = this.#held;
    this.#held = undefined;
    return held;
  }

  /** Calls `onTurn` now or later, unless the result is called first. */
  awaitTurn(isShared: boolean, onTurn: Waiter['onTurn']): () => void {
    const waiter = { isShared, onTurn };
    this.#waiters.add(waiter);
    this.#admit();
    return () => this.#waiters.delete(waiter) && this.#admit();
  }

  /** Keeps the lock that the coordinators have granted. Until then the turn was exclusive, so that only its holder asked them. */
  keep(held: Held, isShared: boolean): void {
    this.#held = held;
    this.#isHeldShared = this.#isTurnShared = isShared;
    this.#admit();
  }

  /** Ends a turn. Returns the lock if it must be released now. */
  leave(): Held | undefined {
    this.#holderCount--;
    return this.#settle();
  }

  /** Notes the transaction's end. Returns the lock if it must be released now. */
  end(): Held | undefined {
    this.#isOver = true;
    return this.#settle();
  }

  #settle(): Held | undefined {
    this.#admit();
    return this.#isOver && this.#holderCount === 0 ? this.#held : undefined;
  }

  #admit(): void {
    for (const waiter of this.#waiters) {
      if (!this.#isOver) {
        if (this.#holderCount > 0 && !(this.#isTurnShared && waiter.isShared)) return;
        this.#holderCount++;
        this.#isTurnShared = waiter.isShared && !!this.#held;
      }
      this.#waiters.delete(waiter);
      waiter.onTurn(!this.#isOver);
    }
  }
}
