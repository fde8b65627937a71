package rest

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/drover-io/drover/backup/store"
)

func wantObjects(t *testing.T, s store.Store, want int) {
	t.Helper()
	if got, err := s.List(t.Context(), "r"); len(got) != want || err != nil {
		t.Errorf("the repository has %v (%v), want %d objects", got, err, want)
	}
}

func TestOnlyCompleteUploadsAreStored(t *testing.T) {
	for name, c := range map[string]struct {
		path, body    string
		length        int64
		status, count int
	}{
		"complete":       {"/config", "abc", 3, 200, 1},
		"truncated":      {"/config", "ab", 3, 400, 0},
		"unknown length": {"/config", "abc", -1, 400, 0},
		"empty":          {"/data/" + idOf("abc"), "", 0, 400, 0},
		"unknown path":   {"/other", "abc", 3, 403, 0},
	} {
		t.Run(name, func(t *testing.T) {
			s := directory(t)
			h, _ := New(t.Context(), Config{Store: s, Repository: "r", Mode: Full})
			w, r := httptest.NewRecorder(), httptest.NewRequest("POST", c.path, strings.NewReader(c.body))
			r.ContentLength = c.length

			h.ServeHTTP(w, r)
			if w.Code != c.status {
				t.Errorf("status %d, want %d", w.Code, c.status)
			}
			wantObjects(t, s, c.count)
		})
	}
}

func TestUploadFailsIfTheObjectMayExist(t *testing.T) {
	s := directory(t)
	h, _ := New(t.Context(), Config{Store: failing{s, store.ErrUnreachable}, Repository: "r", Mode: Full})

	if got := send(h, "POST", "/config", "a"); got != http.StatusBadGateway {
		t.Errorf("status %d", got)
	}
	wantObjects(t, s, 0)
}

func TestOnlyFullAccessCreatesARepository(t *testing.T) {
	for mode, want := range map[Mode]int{Read: 403, Append: 403, Full: 200} {
		h, _ := New(t.Context(), Config{Mode: mode})
		if got := send(h, "POST", "/?create=true", ""); got != want {
			t.Errorf("mode %d: status %d, want %d", mode, got, want)
		}
	}
}

func TestLocksNeedNoStore(t *testing.T) {
	h, _ := New(t.Context(), Config{Repository: "r", Mode: Append})
	for method, id := range map[string]string{"GET": "", "POST": idOf("a"), "DELETE": idOf("a")} {
		if got := send(h, method, "/locks/"+id, "a"); got != http.StatusOK {
			t.Errorf("%s: status %d", method, got)
		}
	}
}

func TestIncompleteFilesAreHiddenAndRemoved(t *testing.T) {
	ctx, s := t.Context(), directory(t)
	put := func(name string) error { return store.Write(ctx, s, name, []byte("a")) }
	index := "r/index/" + idOf("a")
	if err := errors.Join(put(index), put(index+".123")); err != nil {
		t.Fatal(err)
	}
	wantObjects(t, s, 2)

	h, _ := New(ctx, Config{Store: s, Repository: "r"})
	w := httptest.NewRecorder()
	h.ServeHTTP(w, httptest.NewRequest("GET", "/index/", nil))
	if got, want := w.Body.String(), fmt.Sprintf("[%q]\n", idOf("a")); got != want {
		t.Errorf("the listing is %s, want %s", got, want)
	}

	if err := store.RemoveIncomplete(ctx, s, "r"); err != nil {
		t.Fatal(err)
	}
	wantObjects(t, s, 1)
}

func TestUnsupportedRangeIsRefused(t *testing.T) {
	h, _ := New(t.Context(), Config{Store: directory(t), Repository: "r", Mode: Full})
	send(h, "POST", "/config", "abc")

	for header, want := range map[string]int{"bytes=1-2": 206, "bytes=-1": 400, "bytes=2-1": 400} {
		w, r := httptest.NewRecorder(), httptest.NewRequest("GET", "/config", nil)
		r.Header.Set("Range", header)
		h.ServeHTTP(w, r)
		if w.Code != want {
			t.Errorf("%s: status %d, want %d", header, w.Code, want)
		}
	}
}

func TestMismatchedUploadNeverEndsCleanly(t *testing.T) {
	r := &request{Request: httptest.NewRequest("POST", "/", strings.NewReader("a")), id: idOf("b")}
	body := &upload{request: r, hash: sha256.New(), left: 1}
	for range 2 {
		if data, err := io.ReadAll(body); err == nil || len(data) > 0 {
			t.Errorf("read %q, %v", data, err)
		}
	}
}
