package rest

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"
	"io/fs"
	"net/http"
	"regexp"
	"strconv"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/drover-io/drover/backup/store"
	"github.com/drover-io/drover/internal/errs"
)

// maxBuffered is the size up to which an object is read whole before it is stored.
const maxBuffered = 64 << 10

var rangePattern = regexp.MustCompile(`^bytes=(\d{1,18})-(\d{0,18})$`)

// Limit is a limit on the rate of uploads. The zero value has none. It is safe for concurrent use.
type Limit struct{ limiter atomic.Pointer[rate.Limiter] }

// Set changes the limit, also for running uploads. A rate of 0 removes it.
func (l *Limit) Set(bytesPerSecond int64) {
	if bytesPerSecond <= 0 {
		l.limiter.Store(nil)
		return
	}
	l.limiter.Store(rate.NewLimiter(rate.Limit(bytesPerSecond), int(min(bytesPerSecond/10+1, 1<<20))))
}

func (l *Limit) current() *rate.Limiter {
	if l == nil {
		return nil
	}
	return l.limiter.Load()
}

func (h *Handler) get(w http.ResponseWriter, r *request) (io.ReadCloser, error) {
	offset, length, ok := parseRange(r.Header.Get("Range"))
	if !ok {
		return nil, errBadRequest
	}
	body, size, err := h.cfg.Store.Get(r.Context(), r.name, offset, length)
	if err != nil {
		return nil, err
	}

	w.Header().Set("Content-Type", "application/octet-stream")
	if size >= 0 {
		w.Header().Set("Content-Length", fmt.Sprint(size))
	}
	if size > 0 && offset+length > 0 {
		w.Header().Set("Content-Range", fmt.Sprintf("bytes %d-%d/*", offset, offset+size-1))
		w.WriteHeader(http.StatusPartialContent)
	}
	return body, nil
}

// parseRange reads the forms of the Range header that restic sends. A length of 0 means all.
func parseRange(header string) (offset, length int64, ok bool) {
	match := rangePattern.FindStringSubmatch(header)
	if match == nil {
		return 0, 0, header == ""
	}

	offset, _ = strconv.ParseInt(match[1], 10, 64) // 18 digits fit
	if match[2] == "" {
		return offset, 0, true
	}
	last, _ := strconv.ParseInt(match[2], 10, 64)
	return offset, last - offset + 1, last >= offset
}

// download tells a failure of the store from one of the client.
type download struct {
	r     io.Reader
	stall *time.Timer
	err   error
}

func (d *download) Read(p []byte) (int, error) {
	d.stall.Reset(stallTimeout)
	n, err := d.r.Read(p)
	if err != io.EOF {
		d.err = err
	}
	return n, err
}

func (h *Handler) put(r *request) error {
	needs := Append
	if r.kind == "config" || r.kind == "keys" {
		needs = Full
	}
	if h.cfg.Mode < needs {
		return errForbidden
	}
	if r.ContentLength <= 0 {
		return errBadRequest
	}

	body := &upload{request: r, limit: h.cfg.Limit, hash: sha256.New(), left: r.ContentLength}
	size, err := h.cfg.Store.Size(r.Context(), r.name)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		err = h.create(r, body)
	case err != nil:
		return err
	case size != r.ContentLength || r.kind == "config":
		return errForbidden
	default: // the response to an earlier attempt was lost
		_, err = io.Copy(io.Discard, body)
	}

	if body.failed.Load() {
		return errBadRequest
	}
	return err
}

func (h *Handler) create(r *request, body io.Reader) error {
	if r.ContentLength > maxBuffered {
		return h.cfg.Store.Put(r.Context(), r.name, body, r.ContentLength, r.id)
	}
	data, err := io.ReadAll(body)
	if err != nil {
		return err
	}
	return store.Write(r.Context(), h.cfg.Store, r.name, data)
}

// upload withholds the end of a body that does not match its name, so the store never completes the object.
type upload struct {
	*request
	limit  *Limit
	hash   hash.Hash
	left   int64
	failed atomic.Bool // an HTTP client may still be reading when its request has returned
}

func (u *upload) Read(p []byte) (int, error) {
	if u.failed.Load() {
		return 0, errBadRequest
	}
	if u.left == 0 {
		return 0, io.EOF
	}
	limiter := u.limit.current()
	if limiter != nil {
		p = p[:min(len(p), limiter.Burst())]
	}

	n, err := io.ReadFull(u.Body, p[:min(int64(len(p)), u.left)])
	u.hash.Write(p[:n])
	u.left -= int64(n)
	if limiter != nil {
		err = errs.First(err, limiter.WaitN(u.Context(), n))
	}

	mismatch := u.left == 0 && u.id != "" && hex.EncodeToString(u.hash.Sum(nil)) != u.id
	if mismatch || errs.First(err, context.Cause(u.Context())) != nil {
		u.failed.Store(true)
		return 0, errBadRequest
	}
	u.stall.Reset(stallTimeout)
	return n, nil
}
