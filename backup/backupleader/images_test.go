package backupleader

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

func TestPipeReportsTheFirstFailure(t *testing.T) {
	failed := errors.New("failed")
	readAll := func(r io.Reader) error {
		_, _ = io.Copy(io.Discard, r)
		return nil
	}
	for name, c := range map[string]struct {
		produced error
		consume  func(io.Reader) error
		want     error
	}{
		"complete":  {nil, readAll, nil},
		"truncated": {failed, readAll, failed},
		"unread":    {nil, func(io.Reader) error { return nil }, io.ErrClosedPipe},
		"refused":   {nil, func(io.Reader) error { return failed }, failed},
	} {
		produce := func(_ context.Context, w io.Writer) error {
			_, err := io.WriteString(w, "data")
			return errors.Join(err, c.produced)
		}
		if got := pipe(t.Context(), produce, c.consume); !errors.Is(got, c.want) {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

func TestImageIsSavedWholeAndOnce(t *testing.T) {
	c := newBackedUpCluster(t)
	config := randomBytes(1 << 20)
	manifest := fmt.Appendf(nil, `{"config":{"digest":%q,"size":%d}}`, digest.FromBytes(config), len(config))
	img := &state.Image{Digest: digest.FromBytes(manifest).String(), MediaType: ocispec.MediaTypeImageManifest,
		RootSize: int64(len(manifest)), Names: []string{"docker.io/library/app:1"}, Holders: []string{"n1"}}
	c.apply(state.UpsertImage{Image: img})

	var length atomic.Int64
	holder := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		blob := config[:length.Load()]
		if path.Base(r.URL.Path) == img.Digest {
			blob = manifest
		}
		_, _ = w.Write(blob)
	}))
	defer holder.Close()
	client, err := api.New(api.Config{Addr: holder.URL})
	c.ok(err)
	c.cfg.Peer = func(string) *api.Client { return client }
	backUp := func(sent int) state.BackupImage {
		length.Store(int64(sent))
		c.elapsed.Add(int64(time.Minute))
		c.ok(c.tryBackup())
		return c.newest().Images[0]
	}

	if got := backUp(len(config) - 1); got.Snapshot != "" || !strings.Contains(got.Error, "unexpected EOF") {
		t.Errorf("a truncated image is recorded as %+v", got)
	}

	saved := backUp(len(config))
	archive, err := c.dump(clusterRepository, c.snap().RecoveryCode(), saved.Snapshot, imageFile)
	if !bytes.Contains(archive, config) {
		t.Fatalf("%+v lacks the image: %v", saved, err)
	}
	if got := backUp(0); got != saved {
		t.Errorf("the next backup has %+v, want %+v", got, saved)
	}
}
