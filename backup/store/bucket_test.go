package store_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/iotest"

	"github.com/drover-io/drover/backup/store"
)

// bucketWith returns a bucket whose server responds with the status that respond returns.
func bucketWith(t *testing.T, respond func(*http.Request) int) store.Store {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.WriteHeader(respond(r))
	}))
	t.Cleanup(server.Close)
	return open(t, store.Config{Location: "s3:" + server.URL + "/bucket", Region: "here", TempDir: t.TempDir(),
		Credentials: store.Credentials{AccessKeyID: "id", SecretAccessKey: "secret"}})
}

func TestDeniedRequestsFail(t *testing.T) {
	ctx, s := t.Context(), bucketWith(t, func(*http.Request) int { return http.StatusForbidden })

	_, err := s.List(ctx, "r")
	expect(t, err, store.ErrCredentials)
	_, err = s.Size(ctx, "r/config")
	expect(t, err, store.ErrCredentials)
	expect(t, store.Write(ctx, s, "r/config", []byte("x")), store.ErrReadOnly)
	expect(t, s.Remove(ctx, "r/config"), store.ErrReadOnly)
}

func TestCanceledListingIsNotEmpty(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()

	bucket := bucketWith(t, func(*http.Request) int { return http.StatusOK })
	for _, s := range []store.Store{bucket, open(t, store.Config{Location: t.TempDir()})} {
		_, err := s.List(ctx, "")
		expect(t, err, context.Canceled)
	}
}

func TestBucketThatNeedsMD5GetsOnlyWholeStreams(t *testing.T) {
	stored := make(chan string, 16)
	s := bucketWith(t, func(r *http.Request) int {
		data, _ := io.ReadAll(r.Body)
		if r.Header.Get("Content-MD5") == "" {
			return http.StatusBadRequest
		}
		stored <- string(data)
		return http.StatusOK
	})
	put := func(parts ...io.Reader) error { return s.Put(t.Context(), "r/config", io.MultiReader(parts...), 4, "") }

	expect(t, put(strings.NewReader("data")), store.ErrUnreachable)
	expect(t, put(strings.NewReader("da"), iotest.ErrReader(io.ErrClosedPipe)), io.ErrClosedPipe)
	expect(t, put(strings.NewReader("data")), nil)
	if n := len(stored); n != 1 || <-stored != "data" {
		t.Errorf("the server has accepted %d uploads, want only the complete one", n)
	}
}

func TestBucketThatAllowsOnlyDeletionsIsFull(t *testing.T) {
	for deletion, want := range map[int]bool{http.StatusNoContent: true, http.StatusForbidden: false} {
		s := bucketWith(t, func(r *http.Request) int {
			if r.Method == http.MethodDelete {
				return deletion
			}
			return http.StatusForbidden
		})
		if err := store.Write(t.Context(), s, "r/config", []byte("x")); errors.Is(err, store.ErrFull) != want {
			t.Errorf("with status %d for deletions: %v", deletion, err)
		}
	}
}

func TestRegionLookupIsRepeated(t *testing.T) {
	var lookups atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case !r.URL.Query().Has("location"):
		case lookups.Add(1) == 1:
			w.WriteHeader(http.StatusServiceUnavailable)
		default:
			fmt.Fprint(w, "<LocationConstraint>here</LocationConstraint>")
		}
	}))
	defer server.Close()

	s := open(t, store.Config{Location: "s3:" + server.URL + "/bucket",
		Credentials: store.Credentials{AccessKeyID: "id", SecretAccessKey: "secret"}})
	expect(t, store.Write(t.Context(), s, "r/config", []byte("x")), nil)
}
