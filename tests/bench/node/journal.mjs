import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { promisify } from 'node:util';

const DECISION_BYTES = 200;
const FILE_BYTES = 1 << 20;
const fdatasync = promisify(fs.fdatasync);

/** The log of hand-written two-phase commit: a preallocated file in TMPDIR, in which decisions share a forced write. */
export class Journal {
  #file;
  #offset = 0;
  #waiting = [];
  #lastWrite = Promise.resolve();

  constructor() {
    const name = path.join(os.tmpdir(), `journal-${process.pid}`);
    this.#file = fs.openSync(name, 'wx');
    fs.unlinkSync(name);
    fs.writeFileSync(this.#file, Buffer.alloc(FILE_BYTES));
    fs.fsyncSync(this.#file);
  }

  log(gid) {
    if (this.#waiting.push(gid.padEnd(DECISION_BYTES)) === 1) this.#lastWrite = this.#lastWrite.then(() => this.#writeWaiting());
    return this.#lastWrite;
  }

  /** The write only fills the page cache, so only the sync goes to another thread. */
  #writeWaiting() {
    const data = this.#waiting.splice(0).join('');
    if (this.#offset + data.length > FILE_BYTES) this.#offset = 0;
    this.#offset += fs.writeSync(this.#file, data, this.#offset);
    return fdatasync(this.#file);
  }
}
