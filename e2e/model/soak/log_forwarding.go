package soak

import (
	"compress/gzip"
	"context"
	"fmt"
	"io"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	collogs "go.opentelemetry.io/proto/slim/otlp/collector/logs/v1"
	"google.golang.org/protobuf/proto"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/errs"
)

// receiverOutage keeps lines undelivered until the next faults begin. It is too short to raise a condition.
const receiverOutage = 3 * time.Second

// LogReceiver receives a cluster's task logs over OTLP/HTTP.
type LogReceiver struct {
	URL string // where the nodes reach it

	downUntil atomic.Int64 // Unix nanoseconds
	received  sync.Map     // the keys have the type labeledLine
}

type labeledLine struct{ namespace, job, alloc, task, node, text string }

// ServeHTTP records the lines of an export request.
func (l *LogReceiver) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	req, err := decodeExport(r.Body)
	if err != nil || time.Now().UnixNano() < l.downUntil.Load() {
		w.WriteHeader(http.StatusServiceUnavailable)
		return
	}

	for _, resource := range req.ResourceLogs {
		labels := map[string]string{}
		for _, a := range resource.Resource.GetAttributes() {
			labels[a.Key] = a.Value.GetStringValue()
		}
		for _, scope := range resource.ScopeLogs {
			for _, record := range scope.LogRecords {
				l.received.Store(labeledLine{
					namespace: labels["drover.namespace"], job: labels["drover.job"], alloc: labels["drover.alloc_id"],
					task: labels["drover.task"], node: labels["drover.node"], text: record.Body.GetStringValue(),
				}, nil)
			}
		}
	}
	w.Header().Set("Content-Type", "application/x-protobuf")
}

func decodeExport(body io.Reader) (*collogs.ExportLogsServiceRequest, error) {
	in, err := gzip.NewReader(body)
	if err != nil {
		return nil, err
	}
	data, err := io.ReadAll(in)
	req := &collogs.ExportLogsServiceRequest{}
	return req, errs.First(err, proto.Unmarshal(data, req))
}

func (m *model) forwardLogs(ctx context.Context, c *api.Client) error {
	return errOf(c.SetLogConfig(ctx, &api.LogConfigRequest{Endpoint: &m.Logs.URL}, api.WriteOptions{}))
}

// printDuringOutage makes the tasks print a line that the receiver refuses at first.
func (m *model) printDuringOutage(ctx context.Context) {
	m.Logs.downUntil.Store(time.Now().Add(receiverOutage).UnixNano())
	text := fmt.Sprint("forward-", time.Now().UnixNano())
	m.printed = map[string]string{}
	for _, j := range m.jobs {
		for _, p := range m.processesOf(j) {
			if errOf(p.request(ctx, http.MethodPut, "/print/"+text)) == nil {
				m.printed[p.ID] = text
			}
		}
	}
	m.log("%d tasks print a line while the log receiver is down", len(m.printed))
}

// logsAreForwarded checks I39. The output of a process that is gone may have been lost with its disk.
func logsAreForwarded(_ context.Context, m *model, v *view) error {
	for _, p := range v.processes {
		want := labeledLine{
			namespace: p.Env["NOMAD_NAMESPACE"], job: p.Env["NOMAD_JOB_ID"], alloc: p.allocID(),
			task: p.task(), node: m.nodes[p.Node].name, text: m.printed[p.ID],
		}
		if _, received := m.Logs.received.Load(want); want.text != "" && !received {
			return fmt.Errorf("the receiver lacks the line %+v", want)
		}
	}
	return nil
}
