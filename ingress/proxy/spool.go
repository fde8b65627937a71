package proxy

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"os"
	"sync"

	"github.com/drover-io/drover/internal/limit"
)

// The bytes of all bodies that a node holds at one time. One namespace may use a quarter of each.
const (
	maxSpoolMemory = 256 << 20
	maxSpoolDisk   = 1 << 30
	spoolShares    = 4
)

var errSpoolFull = errors.New("no space is left for buffering")

// quota accounts for the bytes that the bodies of each namespace occupy.
type quota struct {
	mu    sync.Mutex
	total int64
	used  map[string]int64 // by namespace
}

// take reserves n bytes of a limit, or releases them if n is negative. It returns false if they are not available.
func (q *quota) take(namespace string, n, limit int64) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if n > 0 && (q.total+n > limit || q.used[namespace]+n > limit/spoolShares) {
		return false
	}
	if q.used == nil {
		q.used = map[string]int64{}
	}
	q.total += n
	q.used[namespace] += n
	if q.used[namespace] == 0 {
		delete(q.used, namespace)
	}
	return true
}

// spoolQuotas limits what all spools of a proxy hold.
type spoolQuotas struct {
	memory, disk quota
	refusals     limit.Refusals
}

// spool holds a body. The first part is in memory, and the rest in a temporary file that has no name.
type spool struct {
	quotas             *spoolQuotas
	namespace          string
	maxMemory, maxDisk int64
	memory             []byte
	file               *os.File
	size               int64
}

// newSpool returns an empty spool with the given limits. The caller must close it.
func (r *request) newSpool(memory, disk int64) *spool {
	return &spool{quotas: &r.proxy.spools, namespace: r.route.service.Namespace, maxMemory: memory, maxDisk: disk}
}

// Write appends all of b, or else nothing and returns errSpoolFull.
func (s *spool) Write(b []byte) (int, error) {
	n := int64(len(b))
	if s.file == nil && s.size+n <= s.maxMemory && s.quotas.memory.take(s.namespace, n, maxSpoolMemory) {
		s.memory = append(s.memory, b...)
		s.size += n
		return len(b), nil
	}
	if s.onDisk()+n > s.maxDisk {
		return 0, errSpoolFull
	}
	if !s.quotas.disk.take(s.namespace, n, maxSpoolDisk) {
		s.quotas.refusals.Add("buffers", s.namespace, "a namespace has no space left for buffering bodies")
		return 0, errSpoolFull
	}
	if err := s.writeFile(b); err != nil {
		s.quotas.disk.take(s.namespace, -n, maxSpoolDisk)
		return 0, errors.Join(errSpoolFull, err)
	}
	s.size += n
	return len(b), nil
}

func (s *spool) onDisk() int64 { return s.size - int64(len(s.memory)) }

func (s *spool) writeFile(b []byte) (err error) {
	if s.file == nil {
		if s.file, err = os.CreateTemp("", "drover-body-"); err != nil {
			return err
		}
		if err := os.Remove(s.file.Name()); err != nil {
			return err
		}
	}
	_, err = s.file.WriteAt(b, s.onDisk())
	return err
}

// reader returns a reader of what has been written.
func (s *spool) reader() io.Reader {
	if s.file == nil {
		return bytes.NewReader(s.memory)
	}
	return io.MultiReader(bytes.NewReader(s.memory), io.NewSectionReader(s.file, 0, s.onDisk()))
}

// replace makes the spool the body of a request.
func (s *spool) replace(req *http.Request) {
	req.Body, req.ContentLength, req.TransferEncoding = io.NopCloser(s.reader()), s.size, nil
	req.Header.Del("Expect") // the client has sent the body
}

// Close releases the spool's memory and file.
func (s *spool) Close() {
	if s.size > 0 {
		s.quotas.memory.take(s.namespace, -int64(len(s.memory)), maxSpoolMemory)
		s.quotas.disk.take(s.namespace, -s.onDisk(), maxSpoolDisk)
	}
	if s.file != nil {
		_ = s.file.Close() // its content is no longer needed
	}
}
