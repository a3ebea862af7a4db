// These tests read the spans of real commits from OpenTelemetry's SDK.
package traces

import (
	"context"
	"database/sql"
	"errors"
	"slices"
	"testing"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"go.opentelemetry.io/otel/trace"

	"assent"
	"assent/assentotel"
	"assent/assenttest"
	"assent/libraries/internal/stage"
)

const touch = "UPDATE accounts SET balance = balance WHERE id = 1"

func TestMain(m *testing.M) {
	stage.AwaitResources()
	m.Run()
}

type scene struct {
	*testing.T
	ctx      context.Context // has the parent span
	client   *assent.Client
	a, b     *sql.DB
	provider *sdk.TracerProvider
	exporter *tracetest.InMemoryExporter
}

func newScene(t *testing.T, options ...sdk.TracerProviderOption) *scene {
	s := &scene{T: t, client: stage.NewClient(t), exporter: tracetest.NewInMemoryExporter(),
		a: assent.Open("bank_a", stage.OpenDB(t, "bank_a")), b: assent.Open("bank_b", stage.OpenDB(t, "bank_b"))}
	s.provider = sdk.NewTracerProvider(append(options, sdk.WithSyncer(s.exporter))...)
	s.ctx, _ = s.provider.Tracer("test").Start(t.Context(), "request")
	assentotel.Instrument(s.client, s.provider)
	return s
}

func (s *scene) writeOne(ctx context.Context) error {
	_, err := s.a.ExecContext(ctx, touch)
	return err
}

func (s *scene) writeBoth(ctx context.Context) error {
	_, err := s.b.ExecContext(ctx, touch)
	return errors.Join(err, s.writeOne(ctx))
}

func (s *scene) run(want error, work func(context.Context) error) {
	s.Helper()
	if err := s.client.Do(s.ctx, work); !errors.Is(err, want) {
		s.Fatalf("got %v, want %v", err, want)
	}
}

// takeSpan checks the only span so far, and returns its attributes.
func (s *scene) takeSpan(name, outcome string, resources ...string) map[attribute.Key]attribute.Value {
	s.Helper()
	spans := s.exporter.GetSpans()
	s.exporter.Reset()
	if len(spans) != 1 {
		s.Fatalf("got %d spans", len(spans))
	}
	span, values := spans[0], map[attribute.Key]attribute.Value{}
	for _, each := range span.Attributes {
		values[each.Key] = each.Value
	}
	status, errorType := sdk.Status{}, ""
	if outcome == "rolled_back" {
		status.Code, errorType = codes.Error, outcome
	}
	for what, isRight := range map[string]bool{
		"name":      span.Name == name && span.SpanKind == trace.SpanKindInternal,
		"scope":     span.InstrumentationScope.Name == "assent" && span.InstrumentationScope.Version != "",
		"parent":    span.Parent.Equal(trace.SpanContextFromContext(s.ctx)),
		"status":    span.Status == status && values["error.type"].AsString() == errorType,
		"outcome":   values["assent.outcome"].AsString() == outcome,
		"resources": slices.Equal(values["assent.resources"].AsStringSlice(), resources),
	} {
		if !isRight {
			s.Errorf("wrong %s: %+v", what, span)
		}
	}
	return values
}

func TestCommit(t *testing.T) {
	s := newScene(t)
	s.run(nil, s.writeBoth)
	values := s.takeSpan("assent.commit", "committed", "bank_b", "bank_a")
	if outcome, err := s.client.Outcome(s.ctx, values["assent.transaction.id"].AsString()); outcome != assent.Committed {
		t.Errorf("the span's transaction is %v: %v", outcome, err)
	}
	for _, key := range []attribute.Key{"assent.prepare_us", "assent.decide_us", "assent.finish_us"} {
		if values[key].AsInt64() <= 0 {
			t.Errorf("%s is missing", key)
		}
	}
}

func TestSpanDoesNotForceALoggedDecision(t *testing.T) {
	s := newScene(t)
	s.run(nil, s.writeOne)
	if id, ok := s.takeSpan("assent.commit", "committed", "bank_a")["assent.transaction.id"]; ok {
		t.Errorf("the span has the id %q", id.AsString())
	}
}

func TestIgnoredError(t *testing.T) {
	s := newScene(t)
	s.run(assent.ErrRolledBack, func(ctx context.Context) error {
		_, _ = s.a.ExecContext(ctx, "SELECT 1 / 0")
		return nil
	})
	s.takeSpan("assent.commit", "rolled_back", "bank_a")
}

func TestCommitAfterACancellationHasRolledBack(t *testing.T) {
	s, pool := newScene(t), stage.OpenDB(t, "bank_a")
	ctx, cancel := context.WithCancel(s.ctx)
	defer cancel()
	s.ctx, s.a = ctx, assent.Open("bank_a", pool)
	s.run(context.Canceled, func(ctx context.Context) error {
		err := s.writeOne(ctx)
		cancel()
		stage.Until(t, "it has rolled back", func() bool { return pool.Stats().InUse == 0 })
		return err
	})
	s.takeSpan("assent.commit", "rolled_back", "bank_a")
}

func TestVote(t *testing.T) {
	s := newScene(t)
	s.run(nil, func(ctx context.Context) error {
		defer s.takeSpan("assent.vote", "prepared", "bank_a")
		return assent.FromContext(ctx).Call("service", func(callContext string) (string, error) {
			return s.client.Join(s.ctx, callContext, s.writeOne)
		})
	})
	s.takeSpan("assent.commit", "committed", "bank_a")
}

func TestNoSpan(t *testing.T) {
	s, unsampled := newScene(t), newScene(t, sdk.WithSampler(sdk.NeverSample()))
	unsampled.run(nil, unsampled.writeBoth)
	s.run(sql.ErrNoRows, func(ctx context.Context) error { return errors.Join(s.writeBoth(ctx), sql.ErrNoRows) })
	s.client = assenttest.New(t).Client
	assentotel.Instrument(s.client, s.provider)
	s.run(nil, s.writeBoth)
	if spans := append(s.exporter.GetSpans(), unsampled.exporter.GetSpans()...); len(spans) > 0 {
		t.Errorf("got %+v", spans)
	}
}

type panicsAtStart struct{ sdk.SpanProcessor }
type panicsAtEnd struct{ sdk.SpanProcessor }

func (panicsAtStart) OnStart(context.Context, sdk.ReadWriteSpan) { panic("at the start") }
func (panicsAtEnd) OnEnd(sdk.ReadOnlySpan)                       { panic("at the end") }

func TestPanicOfTheTracerChangesNoResult(t *testing.T) {
	rest := tracetest.NewSpanRecorder()
	for _, processor := range []sdk.SpanProcessor{panicsAtStart{rest}, panicsAtEnd{rest}} {
		s := newScene(t)
		s.provider.RegisterSpanProcessor(processor)
		s.run(nil, s.writeBoth)
	}
}

func TestManualWithAProviderThatIsSetLater(t *testing.T) {
	for _, block := range stage.ReadGuideBlocks(t, "Traces") {
		if block != "assentotel.Instrument(client, otel.GetTracerProvider())\n" {
			t.Errorf("docs/guide/go.md shows another call than this test's:\n%s", block)
		}
	}
	s := newScene(t)
	assentotel.Instrument(s.client, otel.GetTracerProvider())
	otel.SetTracerProvider(s.provider)
	s.run(nil, s.writeOne)
	s.takeSpan("assent.commit", "committed", "bank_a")
}
