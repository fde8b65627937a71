package rest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"path"
	"regexp"
	"sync"
	"time"

	"github.com/drover-io/drover/backup/store"
)

// Mode determines what a client may do to a repository.
type Mode int

// The modes.
const (
	Read   Mode = iota // change nothing
	Append             // also add data, indexes and snapshots
	Full               // also create the repository, add keys, and delete anything
)

const mediaV2 = "application/vnd.x.restic.rest.v2"

var (
	errForbidden  = errors.New("not permitted in this repository")
	errBadRequest = errors.New("bad request")

	idPattern = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(`^[0-9a-f]{64}$`)
	})
	pathPattern = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(`^/(data|index|keys|locks|snapshots)/([0-9a-f]{64})?$`)
	})
)

// Config configures a Handler.
type Config struct {
	Store      store.Store
	Repository string // a path below the location
	Mode       Mode
	Limit      *Limit // shared by handlers; nil for none
}

// Handler serves a repository for one operation. The paths of requests are relative to it, such as "/config".
type Handler struct {
	cfg    Config
	ctx    context.Context
	cancel context.CancelCauseFunc

	mu       sync.Mutex
	fatal    error              // why the handler has given up
	failures map[string]failure // by method and path, until the request succeeds
}

// New returns a handler, and the context in which to run restic. That context ends when the store fails permanently,
// because restic would retry for up to 15 minutes. The caller must call Finish.
func New(ctx context.Context, cfg Config) (*Handler, context.Context) {
	h := &Handler{cfg: cfg, failures: map[string]failure{}}
	h.ctx, h.cancel = context.WithCancelCause(ctx)
	return h, h.ctx
}

// request is a request for an object or a listing.
type request struct {
	*http.Request
	kind, id string
	name     string      // in the store
	stall    *time.Timer // reset by progress
}

// ServeHTTP performs a request of restic. It accepts PUT in place of POST.
func (h *Handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if h.ctx.Err() != nil {
		http.Error(w, "the operation has ended", http.StatusForbidden)
		return
	}
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	defer context.AfterFunc(h.ctx, cancel)()

	req := &request{Request: r.WithContext(ctx), stall: time.AfterFunc(stallTimeout, func() { h.stalled(ctx) })}
	defer req.stall.Stop()

	body, err := h.serve(w, req)
	if err != nil {
		h.record(req, err)
		http.Error(w, http.StatusText(statusOf(err)), statusOf(err))
		return
	}
	if body != nil {
		defer body.Close() // only read
		content := &download{r: body, stall: req.stall}
		_, _ = io.Copy(w, content) // the client notices a short response
		err = content.err
	}
	h.record(req, err)
}

// serve performs a request, and returns the content that remains to be sent.
func (h *Handler) serve(w http.ResponseWriter, r *request) (io.ReadCloser, error) {
	if r.URL.Path == "/" && h.cfg.Mode == Full {
		return nil, nil // directories appear with their first object
	}
	if !r.resolve(h.cfg.Repository) {
		return nil, errForbidden
	}
	if r.id == "" && r.kind != "config" {
		return nil, h.list(w, r)
	}
	if r.kind == "locks" {
		return nil, h.discardLock(r)
	}

	switch r.Method {
	case http.MethodHead:
		size, err := h.cfg.Store.Size(r.Context(), r.name)
		w.Header().Set("Content-Length", fmt.Sprint(size))
		return nil, err
	case http.MethodGet:
		return h.get(w, r)
	case http.MethodPost, http.MethodPut:
		return nil, h.put(r)
	case http.MethodDelete:
		return nil, h.remove(r)
	}
	return nil, errForbidden
}

// resolve derives the object from the path, and reports whether the protocol has that path.
func (r *request) resolve(repository string) bool {
	if match := pathPattern().FindStringSubmatch(r.URL.Path); match != nil {
		r.kind, r.id = match[1], match[2]
	} else if r.URL.Path == "/config" {
		r.kind = "config"
	}

	r.name = path.Join(repository, r.kind, r.id)
	if r.kind == "data" && r.id != "" {
		r.name = path.Join(repository, r.kind, r.id[:2], r.id)
	}
	return r.kind != ""
}

func (h *Handler) list(w http.ResponseWriter, r *request) error {
	if r.Method != http.MethodGet {
		return errForbidden
	}
	objects, err := h.objects(r)
	if err != nil {
		return err
	}

	type entry struct {
		Name string `json:"name"`
		Size int64  `json:"size"`
	}
	names, entries := []string{}, []entry{}
	for _, o := range objects {
		if id := path.Base(o.Name); idPattern().MatchString(id) {
			names, entries = append(names, id), append(entries, entry{id, o.Size})
		}
	}

	media, listing := "application/vnd.x.restic.rest.v1", any(names)
	if r.Header.Get("Accept") == mediaV2 {
		media, listing = mediaV2, entries
	}
	w.Header().Set("Content-Type", media)
	_ = json.NewEncoder(w).Encode(listing) // the client has gone
	return nil
}

func (h *Handler) objects(r *request) ([]store.Object, error) {
	if r.kind == "locks" {
		return nil, nil
	}
	return h.cfg.Store.List(r.Context(), r.name)
}

// discardLock accepts the creation or deletion of a lock, and stores nothing.
func (h *Handler) discardLock(r *request) error {
	switch {
	case r.Method == http.MethodGet || r.Method == http.MethodHead:
		return fs.ErrNotExist
	case h.cfg.Mode == Read:
		return errForbidden
	}

	if _, err := io.Copy(io.Discard, io.LimitReader(r.Body, maxBuffered)); err != nil {
		return errBadRequest
	}
	return nil
}

func (h *Handler) remove(r *request) error {
	if h.cfg.Mode != Full {
		return errForbidden
	}
	return h.cfg.Store.Remove(r.Context(), r.name)
}

func statusOf(err error) int {
	switch {
	case err == nil:
		return http.StatusOK
	case errors.Is(err, errForbidden):
		return http.StatusForbidden
	case errors.Is(err, errBadRequest):
		return http.StatusBadRequest
	case errors.Is(err, fs.ErrNotExist):
		return http.StatusNotFound
	case errors.Is(err, store.ErrRange):
		return http.StatusRequestedRangeNotSatisfiable
	}
	return http.StatusBadGateway
}
