package rest

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/backup/store"
	"github.com/drover-io/drover/internal/testing/s3test"
	"github.com/drover-io/drover/internal/testing/simtime"
)

func idOf(content string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(content))) }

func send(h *Handler, method, path, body string) int {
	w := httptest.NewRecorder()
	h.ServeHTTP(w, httptest.NewRequest(method, path, strings.NewReader(body)))
	return w.Code
}

func directory(t *testing.T) store.Store {
	s, _ := store.Open(store.Config{Location: t.TempDir()})
	if err := store.WriteMarker(t.Context(), s, store.Marker{}); err != nil {
		t.Fatal(err)
	}
	return s
}

func TestModes(t *testing.T) {
	pack := strings.Repeat("p", 3*maxBuffered)
	data, a, b := "/data/"+idOf(pack), idOf("a"), idOf("b")
	for _, s := range []store.Store{directory(t), s3test.Start(t).Store(t)} {
		var handlers [Full + 1]*Handler
		for mode := range Full + 1 {
			handlers[mode], _ = New(t.Context(), Config{Store: s, Repository: "r", Mode: mode})
		}

		for i, step := range []struct {
			mode               Mode
			method, path, body string
			want               int
		}{
			{Append, "POST", "/config", "a", 403},
			{Append, "POST", "/keys/" + a, "a", 403},
			{Full, "POST", "/config", "a", 200},
			{Full, "POST", "/config", "b", 403},
			{Read, "POST", data, pack, 403},
			{Append, "POST", data, pack[1:] + "x", 400},
			{Append, "POST", data, "a", 400},
			{Read, "HEAD", data, "", 404},
			{Append, "PUT", data, pack, 200},
			{Append, "POST", data, pack, 200},
			{Append, "POST", data, "a", 403},
			{Append, "DELETE", data, "", 403},
			{Read, "GET", data, "", 200},
			{Read, "GET", "/../drover.json", "", 403},
			{Full, "DELETE", "/data/", "", 403},
			{Full, "DELETE", data, "", 200},
			{Full, "POST", "/locks/" + a, "a", 200},
			{Read, "POST", "/locks/" + a, "a", 403},
			{Append, "POST", "/locks/" + b, "b", 200},
			{Append, "DELETE", "/locks/" + b, "", 200},
		} {
			if got := send(handlers[step.mode], step.method, step.path, step.body); got != step.want {
				t.Errorf("%s: step %d, %s %s = %d, want %d", s, i, step.method, step.path, got, step.want)
			}
		}

		for _, h := range handlers {
			if err := h.Finish(context.Canceled); err != context.Canceled || send(h, "GET", "/config", "") != 403 {
				t.Errorf("%s: Finish = %v, or the handler still serves", s, err)
			}
		}
		if left, err := s.List(t.Context(), "r"); len(left) != 1 {
			t.Errorf("%s has %v, %v; want only the config", s, left, err)
		}
	}
}

type failing struct {
	store.Store
	err error
}

func (f failing) Size(context.Context, string) (int64, error) { return 0, f.err }

func TestGivesUpWithTheCause(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		for cause, want := range map[error]int{store.ErrFull: 1, store.ErrThrottled: 5} {
			h, ctx := New(t.Context(), Config{Store: failing{err: cause}})
			attempts := 0
			for ; ctx.Err() == nil && attempts < 10; attempts++ {
				send(h, "HEAD", "/config", "")
				<-time.After(retryPeriod / 4)
			}
			if err := h.Finish(errors.New("killed")); err != cause || attempts != want {
				t.Errorf("got %v after %d attempts, want %v after %d", err, attempts, cause, want)
			}
		}
	})
}

func TestUploadLimit(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		var limit Limit
		limit.Set(500)
		time.AfterFunc(2*time.Minute, func() { limit.Set(1000) })
		time.AfterFunc(10*time.Minute, func() { limit.Set(0) })

		h, ctx := New(t.Context(), Config{Store: directory(t), Repository: "r", Mode: Append, Limit: &limit})
		pack, start := strings.Repeat("p", 600_000), time.Now()
		status := send(h, "POST", "/data/"+idOf(pack), pack)
		if took := time.Since(start).Round(time.Second); took != 10*time.Minute || status != http.StatusOK {
			t.Errorf("status %d after %s: %v", status, took, context.Cause(ctx))
		}
	})
}

func TestListenerRequiresItsSecret(t *testing.T) {
	l, err := Listen(http.NotFoundHandler())
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()

	_, addr, _ := strings.Cut(l.URL, "@")
	for url, want := range map[string]int{l.URL: 404, "http://" + addr: 401, "http://drover:x@" + addr: 401} {
		if res, err := http.Head(url); err != nil || res.StatusCode != want {
			t.Errorf("HEAD %s = %v, %v; want %d", url, res, err, want)
		}
	}
}

func FuzzParseRange(f *testing.F) {
	for _, header := range []string{"", "bytes=0-", "bytes=2-9", "bytes=9-2", "bytes=-1"} {
		f.Add(header)
	}
	f.Fuzz(func(t *testing.T, header string) {
		if offset, length, ok := parseRange(header); ok && min(offset, length, offset+length) < 0 {
			t.Errorf("parseRange(%q) = %d, %d", header, offset, length)
		}
	})
}
