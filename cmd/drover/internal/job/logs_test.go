package job

import (
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/alloc"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/errs"
)

func TestEmptyLogsFailOnlyIfSomeWereNotRead(t *testing.T) {
	const copied = `{"Note": "copy", "Copied": true}` + "\n"
	for body, want := range map[string]string{
		copied + `{"Note": "gap", "Time": 1}`:              "",
		copied + `{"Note": "missing", "Incomplete": true}`: "missing",
		`{"Note": "from an old server"}`:                   "from an old server",
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			_, _ = io.WriteString(w, body+"\n")
		}))
		defer server.Close()
		c, err := api.New(api.Config{Addr: server.URL})
		if err != nil {
			t.Fatal(err)
		}

		got, p := "", new(alloc.LogOptions).LinePrinter(cli.NewApp(nil, io.Discard, io.Discard), "default", "web")
		if err := errs.First(p.Run(t.Context(), c), explainEmptyLogs(t.Context(), c, p)); err != nil {
			got = err.Error()
		}
		if got != want {
			t.Errorf("%s: got the error %q, want %q", body, got, want)
		}
	}
}
