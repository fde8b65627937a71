package load

import (
	"context"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/drover-io/drover/state"
)

const page = `# HELP jobs Jobs that are waiting.
# TYPE jobs gauge
jobs{queue="a",zone="x y"} 3
jobs{queue="b"} 4.5 1700000000000
jobs_done_total 70
wait_bucket{le="1"} 5
# TYPE handled counter
handled 9
broken{ 1
ratio NaN
`

func TestRead(t *testing.T) {
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		switch req.URL.Path {
		case "/metrics":
			_, _ = io.WriteString(w, page)
		case "/endless":
			for err := error(nil); err == nil; {
				_, err = io.WriteString(w, strings.Repeat("other 1\n", 1000))
			}
		default:
			http.Redirect(w, req, "/metrics", http.StatusFound)
		}
	}))
	defer srv.Close()
	dial := func(ctx context.Context, addr string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", addr)
	}
	for _, c := range []struct{ name, queue, path, want string }{
		{"jobs", "", "/metrics", "7.5 false <nil>"},
		{"jobs", "a", "/metrics", "3 false <nil>"},
		{"wait_bucket", "", "/metrics", "5 true <nil>"},
		{"jobs_done_total", "", "/metrics", "70 true <nil>"},
		{"handled", "", "/metrics", "9 true <nil>"},
		{"jobs", "c", "/metrics", "has the policy's labels"},
		{"job", "", "/metrics", "/metrics has no such metric"},
		{"broken", "", "/metrics", "not in Prometheus' text format"},
		{"ratio", "", "/metrics", "is NaN"},
		{"jobs", "", "/moved", "returned status 302"},
		{"jobs", "", "/endless", "the response exceeds"},
	} {
		m := &state.ScalingMetric{Name: c.name, Path: c.path}
		if c.queue != "" {
			m.Labels = map[string]string{"queue": c.queue}
		}
		got := fmt.Sprintln(Scrape(t.Context(), dial, srv.Listener.Addr().String(), m))
		if !strings.Contains(got, c.want) {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add(page)
	f.Fuzz(func(t *testing.T, text string) {
		sum, _, err := parse(strings.NewReader(text), &state.ScalingMetric{Name: "jobs"})
		if err == nil && (math.IsNaN(sum) || math.IsInf(sum, 0)) {
			t.Errorf("got %v, which JSON cannot represent", sum)
		}
	})
}
