// Package otlp tests a real agent's log forwarding against the OTLP receiver of the OpenTelemetry Collector. It is a
// separate module, so that Drover does not depend on the Collector. Run it with `make test-otlp`.
package otlp
