/** The commit's span, if the application has registered a tracer provider with OpenTelemetry. */
import type { Span, TracerProvider } from '@opentelemetry/api';
import type { CommitTrace } from './addon';
import type { EndSpan } from '../core/backend';
import { VERSION } from '../core/copies';
import { readMessage } from '../rules/causes';
import { HazardError, HeuristicError, InDoubtError } from '../errors';

/**
 * All copies of `@opentelemetry/api` 1.x in a process share their provider under this key. An import would miss a copy
 * that is inside the application's bundle, or that pnpm or Yarn hides from this package.
 */
const API = Symbol.for('opentelemetry.js.api.1');
const STATUS_ERROR = 2;

let hasWarned = false;

/** Starts a span, and returns the function that ends it. Neither throws. */
export function startSpan(name: string, readTrace: () => CommitTrace | undefined): EndSpan | undefined {
  const provider = (globalThis as { [API]?: { trace?: TracerProvider } })[API]?.trace;
  const span = provider && shield(() => provider.getTracer('assent', VERSION).startSpan(name));
  if (!span) return undefined;
  return error => {
    shield(() => span.isRecording() && describe(span, readTrace(), error));
    shield(() => span.end());
  };
}

function describe(span: Span, trace: CommitTrace | undefined, error: unknown): void {
  const outcome = nameDoubt(error) ?? trace?.outcome ?? (error ? 'rolled_back' : undefined);
  span.setAttributes({
    ...(trace?.id && { 'assent.transaction.id': trace.id }),
    'assent.resources': trace?.resources.split(',').filter(Boolean),
    'assent.outcome': outcome,
    'assent.prepare_us': trace?.prepareUs,
    'assent.decide_us': trace?.decideUs,
    'assent.finish_us': trace?.finishUs,
  });
  if (outcome && error) span.setAttribute('error.type', outcome).setStatus({ code: STATUS_ERROR });
}

/**
 * Names an outcome that is not a clean rollback. It overrides libtx's, because the binding may have seen a possible commit that libtx
 * has not.
 */
function nameDoubt(error: unknown): string | undefined {
  if (error instanceof HazardError) return 'hazard';
  if (error instanceof HeuristicError) return 'heuristic';
  return error instanceof InDoubtError ? 'in_doubt' : undefined;
}

/** Turns a tracer's error into a warning. Otherwise a committed transaction would look failed, and the program might repeat it. */
function shield<T>(call: () => T): T | undefined {
  try {
    return call();
  } catch (error) {
    if (!hasWarned) process.emitWarning(`the tracer has failed, so commits may lack their spans: ${readMessage(error)}`, 'AssentWarning');
    hasWarned = true;
    return undefined;
  }
}
