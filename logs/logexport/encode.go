package logexport

import (
	"cmp"
	"strings"
	"time"

	collogs "go.opentelemetry.io/proto/slim/otlp/collector/logs/v1"
	common "go.opentelemetry.io/proto/slim/otlp/common/v1"
	logs "go.opentelemetry.io/proto/slim/otlp/logs/v1"
	resource "go.opentelemetry.io/proto/slim/otlp/resource/v1"

	"github.com/drover-io/drover/runtime/tasklog"
)

// encode returns the request for records, with one resource for each task.
func (f *Forwarder) encode(records []record) *collogs.ExportLogsServiceRequest {
	now := time.Now().UnixNano()
	streams := [...][]*common.KeyValue{
		tasklog.Stdout: {label("log.iostream", tasklog.Stdout.String())},
		tasklog.Stderr: {label("log.iostream", tasklog.Stderr.String())},
	}

	req := &collogs.ExportLogsServiceRequest{}
	var scope *logs.ScopeLogs
	for i, r := range records {
		if i == 0 || r.task != records[i-1].task {
			scope = &logs.ScopeLogs{Scope: &common.InstrumentationScope{Name: "drover"}}
			req.ResourceLogs = append(req.ResourceLogs, &logs.ResourceLogs{
				Resource: f.resourceOf(r.task), ScopeLogs: []*logs.ScopeLogs{scope},
			})
		}

		at := uint64(cmp.Or(r.time, now)) // also as the observed time, so that a repeated line is identical
		out := &logs.LogRecord{
			TimeUnixNano: at, ObservedTimeUnixNano: at, Body: text(string(r.text)), Attributes: streams[r.stream],
		}
		if r.isGap() {
			out.SeverityNumber, out.SeverityText = logs.SeverityNumber_SEVERITY_NUMBER_WARN, "WARN"
			out.Attributes = append(out.Attributes,
				count("drover.gap.bytes", r.lostBytes), count("drover.gap.lines", r.rejectedLines))
		}
		scope.LogRecords = append(scope.LogRecords, out)
	}
	return req
}

func (f *Forwarder) resourceOf(t *task) *resource.Resource {
	service, _, _ := strings.Cut(t.JobID, "/periodic-") // all runs of a job are one service
	service, _, _ = strings.Cut(service, "/dispatch-")

	return &resource.Resource{Attributes: []*common.KeyValue{
		label("service.name", service),
		label("service.namespace", t.Namespace),
		label("service.instance.id", t.AllocID+"/"+t.Task),
		label("host.name", f.cfg.NodeName),
		label("drover.namespace", t.Namespace),
		label("drover.job", t.JobID),
		label("drover.group", t.Group),
		label("drover.task", t.Task),
		label("drover.alloc_id", t.AllocID),
		label("drover.node", f.cfg.NodeName),
		label("drover.node_id", f.cfg.NodeID),
	}}
}

// text returns a string value. Protobuf requires valid UTF-8.
func text(s string) *common.AnyValue {
	return &common.AnyValue{Value: &common.AnyValue_StringValue{StringValue: strings.ToValidUTF8(s, "\uFFFD")}}
}

func label(key, value string) *common.KeyValue { return &common.KeyValue{Key: key, Value: text(value)} }

func count(key string, n int64) *common.KeyValue {
	return &common.KeyValue{Key: key, Value: &common.AnyValue{Value: &common.AnyValue_IntValue{IntValue: n}}}
}
