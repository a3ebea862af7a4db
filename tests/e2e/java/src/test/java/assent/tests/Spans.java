package assent.tests;

import io.opentelemetry.api.OpenTelemetry;
import io.opentelemetry.sdk.OpenTelemetrySdk;
import io.opentelemetry.sdk.testing.exporter.InMemorySpanExporter;
import io.opentelemetry.sdk.trace.SdkTracerProvider;
import io.opentelemetry.sdk.trace.SpanProcessor;
import io.opentelemetry.sdk.trace.data.SpanData;
import io.opentelemetry.sdk.trace.export.SimpleSpanProcessor;
import java.util.List;

/** OpenTelemetry's SDK, with its spans in memory. */
public final class Spans {
    private final InMemorySpanExporter exporter = InMemorySpanExporter.create();

    public OpenTelemetry newSdk(SpanProcessor... others) {
        return OpenTelemetrySdk.builder().setTracerProvider(SdkTracerProvider.builder()
                .addSpanProcessor(SimpleSpanProcessor.create(exporter))
                .addSpanProcessor(SpanProcessor.composite(others))
                .build()).build();
    }

    /** Leaves out the spans of others, such as Connector/J. */
    public List<SpanData> ofAssent() {
        return exporter.getFinishedSpanItems().stream()
                .filter(span -> span.getInstrumentationScopeInfo().getName().equals("assent")).toList();
    }
}
