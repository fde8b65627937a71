package image

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/imageimport"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/archive"
	"github.com/drover-io/drover/state"
)

// uploadAgent has one layer, and records the bytes of content in each upload.
type uploadAgent struct {
	layer   string
	refuses map[string]string // error codes for "question", "nameless" and "omitted"
	uploads []int64
}

func (a *uploadAgent) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var code string
	var reply any = api.ImageImportResponse{}
	switch {
	case r.URL.Query().Get("name") == "" && a.refuses["nameless"] != "":
		code = a.refuses["nameless"]
	case r.URL.Path == "/v1/images/layers":
		code, reply = a.refuses["question"], imageimport.Answer{NodeID: "n1", Stored: []string{a.layer}}
	default:
		code = a.receive(r)
	}

	if code != "" {
		w.WriteHeader(http.StatusBadRequest)
		reply = api.Error{Code: code}
	}
	_ = json.NewEncoder(w).Encode(reply)
}

func (a *uploadAgent) receive(r *http.Request) (code string) {
	plain, err := archive.Detect(r.Context(), r.Body)
	if err != nil {
		return api.CodeInvalid
	}
	defer plain.Close()

	var size int64
	entries := archive.NewReader(plain, archive.Limits{})
	for h, err := entries.Next(); err != io.EOF; h, err = entries.Next() {
		if err != nil {
			return api.CodeInvalid
		}
		if h.PAXRecords[imageimport.OmittedRecord] == a.layer {
			code = a.refuses["omitted"]
		}
		size += h.Size
	}
	a.uploads = append(a.uploads, size)
	return code
}

func TestUploadOmitsStoredLayers(t *testing.T) {
	const manifest = `[{"RepoTags":["drover.local/shop/app:1"]}]`
	base, top := strings.Repeat("b", 50_000), strings.Repeat("t", 5000)
	hex := fmt.Sprintf("%x", sha256.Sum256([]byte(base)))
	missing := int64(len(top) + len(manifest))
	whole := missing + int64(len(base))

	for name, tt := range map[string]struct {
		path     string
		compress bool
		refuses  map[string]string
		want     []int64
	}{
		"OCI layout": {path: "blobs/sha256/" + hex, want: []int64{missing}},
		"Docker 24":  {path: "0123/layer.tar", want: []int64{missing}},
		"Podman":     {path: hex + ".tar", want: []int64{missing}},
		"compressed": {path: "l", compress: true, want: []int64{missing}},
		"no answer":  {path: "l", refuses: map[string]string{"question": api.CodeInternal}, want: []int64{whole}},
		"vanished layer": {path: "l", refuses: map[string]string{"omitted": api.CodeConflict},
			want: []int64{missing, whole}},
		"share": {path: "l", refuses: map[string]string{"nameless": api.CodeForbidden},
			want: []int64{missing}},
		"no room": {path: "l", refuses: map[string]string{"question": api.CodeTooLarge}},
	} {
		var plain, zipped bytes.Buffer
		z := gzip.NewWriter(&zipped)
		w := tar.NewWriter(io.MultiWriter(&plain, z))
		for path, data := range map[string]string{tt.path: base, "top.tar": top, "manifest.json": manifest} {
			_ = w.WriteHeader(&tar.Header{Name: path, Size: int64(len(data))})
			_, _ = io.WriteString(w, data)
		}
		_, _ = w.Close(), z.Close()

		agent := &uploadAgent{layer: "sha256:" + hex, refuses: tt.refuses}
		server := httptest.NewServer(agent)
		c, err := api.New(api.Config{Addr: server.URL})
		if err != nil {
			t.Fatal(err)
		}

		u := &uploader{a: &cli.App{In: &plain, Err: io.Discard}, c: c}
		if tt.compress {
			u.a.In = &zipped
		}
		_, err = u.sendPath(t.Context(), "-")
		server.Close()
		if !slices.Equal(agent.uploads, tt.want) || (err == nil) != (tt.want != nil) {
			t.Errorf("%s: got uploads of %v bytes and %v, want %v", name, agent.uploads, err, tt.want)
		}
	}
}

func TestUploadRemovesTheOldBuildsInItsWay(t *testing.T) {
	var removed []string
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var q imageimport.Question
		_ = json.NewDecoder(r.Body).Decode(&q)

		var reply any = struct{}{}
		switch {
		case r.URL.Query().Has("expendable"):
			reply = []state.Image{{Digest: "oldest"}, {Digest: "older"}}
		case len(q.Expendable) > 0:
			reply = imageimport.Answer{Remove: q.Expendable[:1]}
		case r.Method == http.MethodDelete:
			removed = append(removed, r.URL.Path)
		case removed == nil:
			w.WriteHeader(http.StatusRequestEntityTooLarge)
			reply = api.Error{Code: api.CodeTooLarge}
		}
		_ = json.NewEncoder(w).Encode(reply)
	}))
	c, err := api.New(api.Config{Addr: server.URL})
	if err != nil {
		t.Fatal(err)
	}

	u := &uploader{a: &cli.App{In: bytes.NewReader(make([]byte, 1024)), Err: io.Discard}, c: c}
	_, err = u.sendPath(t.Context(), "-")
	server.Close()
	if err != nil || len(removed) != 1 || !strings.HasSuffix(removed[0], "/oldest") {
		t.Errorf("removed %v and got %v, want only the oldest", removed, err)
	}
}

func TestPipeDoesNotFillTheTemporaryDirectory(t *testing.T) {
	const size, limit = 1 << 20, 100 << 10
	var received int64
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		received, _ = io.Copy(io.Discard, r.Body)
		w.WriteHeader(http.StatusForbidden)
		_ = json.NewEncoder(w).Encode(api.Error{Code: api.CodeForbidden})
	}))
	c, err := api.New(api.Config{Addr: server.URL})
	f, fileErr := os.CreateTemp(t.TempDir(), "")
	if err := errors.Join(err, fileErr); err != nil {
		t.Fatal(err)
	}
	defer f.Close()

	u := &uploader{a: &cli.App{Err: io.Discard}, c: c}
	_, err = u.sendVia(t.Context(), bytes.NewReader(make([]byte, size)), f, limit)
	server.Close()
	kept, _ := f.Seek(0, io.SeekEnd)
	if received != size || kept > 2*limit || !strings.Contains(fmt.Sprint(err), "too little room") {
		t.Errorf("sent %d bytes and kept %d, got %v", received, kept, err)
	}
}
