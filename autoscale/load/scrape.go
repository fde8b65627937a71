package load

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"slices"
	"strings"

	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"

	"github.com/drover-io/drover/state"
)

const (
	maxResponseBytes = 16 << 20
	maxSeriesBytes   = 1 << 20 // the lines of the requested metric
	maxHeaderBytes   = 64 << 10
)

// Dial connects to host:port.
type Dial = func(ctx context.Context, addr string) (net.Conn, error)

// Scrape returns the sum of the series of a metric that an HTTP server at addr exposes, and whether it is a counter.
// The server belongs to a user's task, so the size of its Prometheus response is limited, redirects are not followed,
// and errors do not quote the response.
func Scrape(
	ctx context.Context, dial Dial, addr string, m *state.ScalingMetric,
) (sum float64, counter bool, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+addr+m.Path, nil)
	if err != nil {
		return 0, false, err
	}
	req.Header.Set("Accept", "text/plain;version=0.0.4")
	req.Header.Set("User-Agent", "Drover autoscaler")
	transport := &http.Transport{
		DialContext:       func(context.Context, string, string) (net.Conn, error) { return dial(ctx, addr) },
		DisableKeepAlives: true, MaxResponseHeaderBytes: maxHeaderBytes,
	}
	resp, err := transport.RoundTrip(req)
	var failure *net.OpError
	switch {
	case err == nil:
	case ctx.Err() != nil:
		return 0, false, fmt.Errorf("GET %s timed out", m.Path)
	case errors.As(err, &failure):
		return 0, false, fmt.Errorf("GET %s: %w", m.Path, failure)
	default:
		return 0, false, fmt.Errorf("GET %s: no valid HTTP response from %s", m.Path, addr)
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return 0, false, fmt.Errorf("GET %s returned status %d", m.Path, resp.StatusCode)
	}
	return parse(resp.Body, m)
}

// parse sums the series of a metric in Prometheus' text format.
func parse(body io.Reader, m *state.ScalingMetric) (sum float64, counter bool, err error) {
	lines, kind, err := linesOf(body, m.Name)
	if err != nil {
		return 0, false, fmt.Errorf("read %s: %w", m.Path, err)
	}
	parser := expfmt.NewTextParser(model.UTF8Validation)
	families, err := parser.TextToMetricFamilies(lines)
	if err != nil {
		return 0, false, fmt.Errorf("the metric at %s is not in Prometheus' text format", m.Path)
	}
	found := false
	for _, series := range families[m.Name].GetMetric() {
		if hasLabels(series, m.Labels) {
			sum, found = sum+series.GetUntyped().GetValue(), true
		}
	}
	switch {
	case !found && len(families) > 0:
		return 0, false, fmt.Errorf("no series of the metric at %s has the policy's labels", m.Path)
	case !found:
		return 0, false, fmt.Errorf("%s has no such metric", m.Path)
	case math.IsNaN(sum) || math.Abs(sum) > 1e100:
		return 0, false, fmt.Errorf("its value at %s is %v", m.Path, sum)
	}
	cumulative := slices.ContainsFunc([]string{"_total", "_count", "_sum", "_bucket"}, func(suffix string) bool {
		return strings.HasSuffix(m.Name, suffix)
	})
	return sum, kind == "counter" || kind == "" && cumulative, nil
}

// linesOf returns the sample lines of one metric, and its declared type. Skipping the other metrics saves the time to
// parse them, and tolerates their errors.
func linesOf(body io.Reader, name string) (lines *bytes.Buffer, kind string, err error) {
	lines = new(bytes.Buffer)
	limited := &io.LimitedReader{R: body, N: maxResponseBytes + 1}
	scanner := bufio.NewScanner(limited)
	scanner.Buffer(nil, maxSeriesBytes)
	samplePrefix, typePrefix := []byte(name), []byte("# TYPE "+name+" ")
	for scanner.Scan() {
		line := bytes.TrimSpace(scanner.Bytes())
		if declared, ok := bytes.CutPrefix(line, typePrefix); ok {
			kind = string(declared)
		} else if rest, ok := bytes.CutPrefix(line, samplePrefix); ok && bytes.IndexAny(rest, "{ \t") == 0 {
			lines.Write(line)
			lines.WriteByte('\n')
		}
		if lines.Len() > maxSeriesBytes {
			return nil, "", fmt.Errorf("the metric's series exceed %d bytes", maxSeriesBytes)
		}
	}
	if limited.N == 0 {
		return nil, "", fmt.Errorf("the response exceeds %d bytes", maxResponseBytes)
	}
	return lines, kind, scanner.Err()
}

func hasLabels(series *dto.Metric, labels map[string]string) bool {
	for name, value := range labels {
		if !slices.ContainsFunc(series.GetLabel(), func(l *dto.LabelPair) bool {
			return l.GetName() == name && l.GetValue() == value
		}) {
			return false
		}
	}
	return true
}
