package proxy

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drover-io/drover/internal/testing/simtime"
)

// Read returns the newest matching lines and then those that are appended, each complete and exactly once.
func TestReadAccessLog(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		file, err := os.CreateTemp(t.TempDir(), "")
		if err != nil {
			t.Fatal(err)
		}
		defer file.Close()
		n := 0
		add := func(namespace, service string, status int) {
			n++
			_, err := fmt.Fprintf(file, `{"namespace":%q,"service":%q,"status":%d,"uri":"/%d%s"}`+"\n", namespace,
				service, status, n, strings.Repeat("x", 1000))
			if err != nil {
				t.Fatal(err)
			}
		}
		if _, err := file.Write(make([]byte, 1<<20)); err != nil { // the trimmed part
			t.Fatal(err)
		}
		add("default", "shop", 500)
		for range 3000 {
			add("default", "web", 200)
		}
		add("prod", "shop", 404)
		add("default", "shop", 502)
		read := func(l Lines) string {
			t.Helper()
			var got uriRecorder
			if err := l.Read(t.Context(), file, &got); err != nil {
				t.Fatal(err)
			}
			return got.String()
		}
		for want, l := range map[string]Lines{
			"":               {},
			"/3002 /3003":    {Last: 2},
			"/1 /3003":       {Namespace: "default", Service: "shop", Last: 10},
			"/1 /3002 /3003": {Service: "shop", Last: 3},
			"/3002":          {Status: "404", Last: 3},
			"/1 /3003 ":      {Status: "5xx", Last: 3},
		} {
			if got := read(l); got != strings.TrimSpace(want) {
				t.Errorf("%+v: got %s, want %s", l, got, want)
			}
		}

		ctx, cancel := context.WithCancel(t.Context())
		var got uriRecorder
		done := make(chan error)
		go func() { done <- Lines{Service: "shop", Last: 1, Follow: true}.Read(ctx, file, &got) }()
		time.Sleep(time.Second)
		add("default", "web", 200)
		add("default", "shop", 200)
		if _, err := file.WriteString(`{"service":"shop",`); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		if _, err := file.WriteString("\"uri\":\"/last\"}\n"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		cancel()
		if err := <-done; !errors.Is(err, context.Canceled) {
			t.Error(err)
		}
		if want := "/3003 /3005 /last"; got.String() != want {
			t.Errorf("following: got %s, want %s", got.String(), want)
		}
	})
}

// A disk that keeps up gets every line, however many arrive within flushInterval.
func TestBurstOfRequestsIsLoggedCompletely(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		file := must(os.CreateTemp(t.TempDir(), ""))
		defer file.Close()
		p := must(New(file))
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error)
		go func() { done <- p.Log(ctx) }()
		const lines = 2 * maxBuffered / maxField
		for range lines {
			p.accessLog.add(&request{route: &route{}}, &http.Request{RequestURI: strings.Repeat("x", maxField)})
			synctest.Wait()
		}
		cancel()
		err := <-done
		if got := strings.Count(string(must(os.ReadFile(file.Name()))), `"uri"`); got != lines || err != nil {
			t.Errorf("got %d of %d lines, %v", got, lines, err)
		}
	})
}

// uriRecorder records the URI of each line that is written to it.
type uriRecorder []string

func (l *uriRecorder) Write(b []byte) (int, error) {
	_, uri, _ := strings.Cut(string(b), `"uri":"`)
	*l = append(*l, strings.TrimRight(uri, "x\"}\n"))
	return len(b), nil
}

func (l *uriRecorder) String() string { return strings.Join(*l, " ") }

func TestFailingAccessLogIsReportedUntilRepaired(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		good, createErr := os.CreateTemp(t.TempDir(), "")
		full, openErr := os.OpenFile("/dev/full", os.O_WRONLY, 0)
		p, err := New(full)
		if err := errors.Join(createErr, openErr, err); err != nil {
			t.Fatal(err)
		}
		defer good.Close()
		defer full.Close()

		p.accessLog.lines = []byte("{}\n{}\n")
		go func() { _ = p.Log(t.Context()) }() // ends with the test
		time.Sleep(time.Minute)
		if err := p.LogError(); !errors.Is(err, syscall.ENOSPC) {
			t.Errorf("got %v, want ENOSPC", err)
		}

		if err := syscall.Dup3(int(good.Fd()), int(full.Fd()), syscall.O_CLOEXEC); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		text, _ := os.ReadFile(good.Name())
		if p.LogError() != nil || !strings.HasSuffix(string(text), `"lost":2}`+"\n") {
			t.Errorf("after the repair: %v, and the log has %q", p.LogError(), text)
		}
	})
}
