package s3test

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"

	"github.com/drover-io/drover/backup/store"
)

// Fault is a way in which the server fails.
type Fault int32

// The faults.
const (
	None        Fault = iota
	Unreachable       // it closes each connection
	Full              // it rejects uploads
	Throttled         // it asks the client to slow down
	ReadOnly          // it denies uploads and deletions
	NearlyFull        // it rejects uploads of packs
	ObjectLock        // it rejects uploads without Content-MD5
)

// Server has one bucket. It checks the ID of the access key, but not the signature.
type Server struct {
	Config store.Config // of a location in the bucket

	s3       http.Handler
	fault    atomic.Int32
	requests atomic.Int64
	quota    atomic.Int64
	backend  *s3mem.Backend
}

const accessKey = "test-access-key"

// Start starts a server that stops at the end of the test.
func Start(t testing.TB) *Server {
	t.Helper()
	backend := s3mem.New()
	if err := backend.CreateBucket("bucket"); err != nil {
		t.Fatal(err)
	}

	s := &Server{s3: gofakes3.New(backend).Server(), backend: backend}
	listener := httptest.NewServer(http.HandlerFunc(s.serve))
	t.Cleanup(listener.Close)
	s.Config = store.Config{
		Location:    "s3:" + listener.URL + "/bucket/prod",
		Credentials: store.Credentials{AccessKeyID: accessKey, SecretAccessKey: "test-secret-key"},
	}
	return s
}

// Store opens the location of Config.
func (s *Server) Store(t testing.TB) store.Store {
	t.Helper()
	opened, err := store.Open(s.Config)
	if err != nil {
		t.Fatal(err)
	}
	return opened
}

// Fail sets the fault of all later requests.
func (s *Server) Fail(f Fault) { s.fault.Store(int32(f)) }

// SetQuota makes the server deny uploads while the bucket has more than the given bytes. 0 removes the quota.
func (s *Server) SetQuota(bytes int64) { s.quota.Store(bytes) }

func (s *Server) overQuota() bool {
	left := s.quota.Load()
	if left == 0 {
		return false
	}

	objects, _ := s.backend.ListBucket("bucket", nil, gofakes3.ListBucketPage{}) // the bucket exists
	for _, o := range objects.Contents {
		left -= o.Size
	}
	return left < 0
}

// Requests returns the number of requests so far.
func (s *Server) Requests() int64 { return s.requests.Load() }

func (s *Server) serve(w http.ResponseWriter, r *http.Request) {
	s.requests.Add(1)
	reject := func(status int, code string) {
		_, _ = io.Copy(io.Discard, r.Body) // the client may have gone
		w.WriteHeader(status)
		fmt.Fprintf(w, "<Error><Code>%s</Code></Error>", code)
	}

	reads := r.Method == http.MethodGet || r.Method == http.MethodHead
	uploads := r.Method == http.MethodPut
	switch fault := Fault(s.fault.Load()); {
	case fault == Unreachable:
		panic(http.ErrAbortHandler)
	case !strings.Contains(r.Header.Get("Authorization"), "Credential="+accessKey+"/"):
		reject(http.StatusForbidden, "InvalidAccessKeyId")
	case fault == Throttled:
		reject(http.StatusServiceUnavailable, "SlowDown")
	case fault == ObjectLock && uploads && r.Header.Get("Content-MD5") == "":
		reject(http.StatusBadRequest, "InvalidRequest")
	case fault == Full && uploads, fault == NearlyFull && uploads && strings.Contains(r.URL.Path, "/data/"):
		reject(http.StatusForbidden, "QuotaExceeded")
	case fault == ReadOnly && !reads, uploads && s.overQuota():
		reject(http.StatusForbidden, "AccessDenied")
	default:
		s.s3.ServeHTTP(w, r)
	}
}
