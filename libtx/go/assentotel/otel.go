// Package assentotel reports commits to OpenTelemetry.
//
//	assentotel.Instrument(client, otel.GetTracerProvider())
package assentotel

import (
	"context"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"

	"assent"
	"assent/internal/seam"
)

// Instrument gives each commit of the client the span assent.commit, and each vote of a joined transaction the span
// assent.vote. Their parent is the span in the context that Do, Transact or Join has got.
//
// A second call replaces the provider. A client of assenttest makes no spans.
func Instrument(client *assent.Client, provider trace.TracerProvider) {
	tracer := provider.Tracer("assent", trace.WithInstrumentationVersion(seam.Version))
	seam.SetTracer(client, func(ctx context.Context, name string) func(seam.Trace) {
		_, span := tracer.Start(ctx, name)
		if !span.IsRecording() {
			span.End()
			return nil
		}
		return func(t seam.Trace) {
			defer span.End()
			describe(span, t)
		}
	})
}

func describe(span trace.Span, t seam.Trace) {
	span.SetAttributes(
		attribute.StringSlice("assent.resources", t.Resources),
		attribute.String("assent.outcome", t.Outcome),
		attribute.Int64("assent.prepare_us", t.PrepareUs),
		attribute.Int64("assent.decide_us", t.DecideUs),
		attribute.Int64("assent.finish_us", t.FinishUs))
	if t.ID != "" {
		span.SetAttributes(attribute.String("assent.transaction.id", t.ID))
	}
	if t.Outcome != "committed" && t.Outcome != "prepared" {
		span.SetAttributes(attribute.String("error.type", t.Outcome))
		span.SetStatus(codes.Error, "")
	}
}
